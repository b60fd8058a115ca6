package integration

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	quorate "example.com/quorate.git/client/go"
)

// It follows the guides for both rotations at the same time.
func TestTokenAndCAAreReplacedUnderLoadWithoutAFailedCheck(t *testing.T) {
	t.Parallel()
	ctx, dir := context.Background(), t.TempDir()
	read := func(name string) string { return string(must(os.ReadFile(dir + "/" + name))) }
	for _, name := range []string{"old", "new"} {
		must(exec.Command(program, "certs", "--dir", dir+"/"+name).Output())
	}
	oldToken, oldLine := createToken("decide,hold")
	newToken, newLine := createToken("decide,hold")
	n := startNode(t, "SERVER_TLS_DIR="+dir+"/old/node", "TOKENS_FILE="+writeFile(t, dir, "tokens", oldLine), "DEFAULT_LIMIT=1000000/1h")
	url := "https://" + n.data

	// The client reloads the CAs after the token, so two more reads of them prove that it has both files.
	var reloads atomic.Int64
	readCAs := quorate.CAFile(writeFile(t, dir, "ca.crt", read("old/ca.crt")))
	client := must(quorate.NewWithOptions(quorate.Config{URLs: []string{url}, Timeout: patience}, quorate.Options{
		Token:   quorate.TokenFile(writeFile(t, dir, "token", oldToken)),
		RootCAs: func() (*x509.CertPool, error) { reloads.Add(1); return readCAs() },
	}))
	defer client.Close()
	awaitReload := func() {
		before := reloads.Load()
		await(t, "the client has reloaded", func() bool { return reloads.Load() >= before+2 })
	}
	works := func(token, ca string) bool {
		trusting := &tls.Config{RootCAs: must(quorate.CAFile(dir + "/" + ca)())}
		other := must(quorate.New(quorate.Config{URLs: []string{url}, Token: token, TLS: trusting, Timeout: time.Second}))
		defer other.Close()
		_, err := other.Check(ctx, quorate.Request{})
		return err == nil
	}
	defer startLoad(t, client)()

	writeFile(t, dir, "tokens", oldLine+newLine)
	await(t, "the node has the new token", func() bool { return works(newToken, "old/ca.crt") })
	writeFile(t, dir, "token", newToken)
	writeFile(t, dir, "ca.crt", read("old/ca.crt")+read("new/ca.crt"))
	awaitReload()

	writeFile(t, dir, "tokens", newLine)
	writeFile(t, dir, "old/node/tls.crt", read("new/node/tls.crt"))
	writeFile(t, dir, "old/node/tls.key", read("new/node/tls.key"))
	await(t, "the node has only the new token and certificate", func() bool {
		return works(newToken, "new/ca.crt") && !works(oldToken, "new/ca.crt")
	})

	// A reservation that may wait and a settlement have connections of their own, so both need a handshake.
	must(must(client.Reserve(ctx, quorate.Request{}, quorate.ReserveOptions{Wait: time.Second})).Settle())
}

// startLoad makes checks, all of which must be admitted, until its result is called.
func startLoad(t *testing.T, client *quorate.Client) (stop func()) {
	var isStopped atomic.Bool
	var running sync.WaitGroup
	for range 4 {
		running.Go(func() {
			for ; !isStopped.Load(); time.Sleep(20 * time.Millisecond) {
				if decision, err := client.Check(context.Background(), quorate.Request{}); !decision.Admitted {
					t.Errorf("got %+v, %v", decision, err)
					return
				}
			}
		})
	}
	return func() {
		isStopped.Store(true)
		running.Wait()
	}
}
