package quorate

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestInvalidConfigIsRejected(t *testing.T) {
	configs := []Config{{}, {URLs: []string{"http://localhost"}, Timeout: -1}}
	for _, url := range []string{"", "localhost:20001", "ftp://a", "http://", "http://a/v1", "http://a?b", "http://a:1,http://b:2"} {
		configs = append(configs, Config{URLs: []string{url}})
	}
	for _, config := range configs {
		if _, err := New(config); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: got %v", config, err)
		}
	}
}

func TestInvalidCredentialsAreRejectedWithoutBeingShown(t *testing.T) {
	urls := []string{"http://localhost"}
	for _, config := range []Config{
		{URLs: urls, Token: "hunter2\nhunter2"}, {URLs: urls, Token: "hunter2\x00"}, {URLs: urls, Token: "hunter2\x7f"},
		{URLs: []string{"http://bob:hunter2@a"}}, {URLs: []string{"http://bob:%/hunter2@a"}},
		{URLs: []string{"hunter2@a"}}, {URLs: []string{"http://a?token=hunter2"}},
	} {
		if _, err := New(config); !errors.Is(err, ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: got %v", config, err)
		}
	}
}

func TestAfterCloseOnlyAReservationIsAnError(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{OnUnavailable: Allow}, fake.url)
	c.WithErrorCodes().Close()
	if _, err := c.Reserve(context.Background(), Request{}, ReserveOptions{}); err != ErrClosed {
		t.Errorf("got %v", err)
	}
	check := startCheck(context.Background(), c, "a")
	expectPath(t, fake, checkPath).admit()
	wantNoError(t, check)
}

func TestShutdownWaitsForCallsAndSettlementsAndRejectsNewCalls(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{OnUnavailable: Allow}, fake.url)
	check := startCheck(context.Background(), c, "a")
	request := expectPath(t, fake, checkPath)
	newUpkeep(c, &Request{}, time.Minute).insist(call{path: "/settle", body: []byte("{}"), repeatable: true}, func(*answer) {})
	settlement := expectPath(t, fake, "/settle")

	done := make(chan error, 1)
	go func() { done <- c.Shutdown(context.Background()) }()
	await(t, "the shutdown has begun", c.isShuttingDown.Load)
	if _, err := c.Check(context.Background(), Request{}); err != ErrClosed {
		t.Errorf("a new check got %v", err)
	}
	request.admit()
	wantNoError(t, check)
	settlement.hangUp()
	expectPath(t, fake, "/settle").reply(200, "{}") // A closed client would not repeat it.
	wantNoError(t, done)
	if c.open.Err() == nil {
		t.Error("the client is still open")
	}
}

func TestShutdownEndsWithItsContext(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	startCheck(context.Background(), c, "a")
	expectPath(t, fake, checkPath)
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	if err := c.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) || c.open.Err() == nil {
		t.Errorf("got %v", err)
	}
}
