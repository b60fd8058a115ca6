package quorate

import (
	"context"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestLastValidTokenStaysInUse(t *testing.T) {
	fake, log, path := startFakeNode(t), &testLog{}, filepath.Join(t.TempDir(), "token")
	write := func(token string) {
		if err := os.WriteFile(path, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("first\n")
	c := newClientWith(t, Config{}, Options{Token: TokenFile(path), Logger: log.logger()}, fake.url)
	c.Close() // The test takes the place of the timer.
	for _, step := range []struct {
		change func()
		want   string
	}{
		{func() {}, "first"}, {func() { write("hunter2\nhunter2") }, "first"}, {func() { write("") }, "first"},
		{func() { os.Remove(path) }, "first"}, {func() { write("second") }, "second"},
	} {
		step.change()
		c.nodes.endpoints[0].credentials.reload()
		result := startCheck(context.Background(), c, "a")
		request := receive(t, fake.requests)
		request.admit()
		wantNoError(t, result)
		if got := request.Header.Get("Authorization"); got != "Bearer "+step.want {
			t.Errorf("got %q, want %q", got, step.want)
		}
	}
	log.expect(t, "the token was not reloaded.*line break")
	if log.count("hunter2") > 0 {
		t.Error("the log shows the token")
	}
}

func TestCredentialsThatCannotBeLoadedFailTheNewClient(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for i, options := range []Options{
		{Token: TokenFile(missing)}, {Token: TokenFile(os.DevNull)}, {Token: func() (string, error) { panic("a bug") }},
		{RootCAs: CAFile(missing)}, {RootCAs: CAFile(os.DevNull)}, {RootCAs: func() (*x509.CertPool, error) { return nil, nil }},
	} {
		if _, err := NewWithOptions(Config{URLs: []string{closedURL(t)}}, options); !errors.Is(err, ErrInvalid) {
			t.Errorf("options %d: got %v", i, err)
		}
	}
}
