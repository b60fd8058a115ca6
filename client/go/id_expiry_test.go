package quorate

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// suspendable returns a function that advances the wall clock of c, but not its monotonic clock.
func suspendable(c *Client) func(time.Duration) {
	var suspended atomic.Int64
	c.wallTime = func() time.Time { return wallTime().Add(time.Duration(suspended.Load())) }
	return func(d time.Duration) { suspended.Add(int64(d)) }
}

func TestCheckAndReportAreNotRepeatedAfterTheirIDIsForgotten(t *testing.T) {
	for _, call := range []func(*Client, context.Context, Request) (Decision, error){(*Client).Check, (*Client).Report} {
		fake := startFakeNode(t)
		c := newClient(t, Config{OnUnavailable: Allow}, fake.url)
		suspend := suspendable(c)
		done := make(chan result, 1)
		go func() {
			decision, err := call(c, context.Background(), Request{ClientID: "a", ExactlyOnce: true})
			done <- result{decision, err}
		}()
		for range 2 {
			request := receive(t, fake.requests)
			suspend(30 * time.Second)
			request.reply(http.StatusInternalServerError, "")
		}
		select {
		case got := <-done:
			wantUnavailable(t, got.err, errTooLate, true)
			wantUnavailable(t, got.err, errPaused, true)
		case <-fake.requests:
			t.Error("it was repeated after a minute")
		}
	}
}

func TestRepetitionThatIsDelayedUntilItsIDIsForgottenIsNeitherSentNorAdmitted(t *testing.T) {
	for _, isCombined := range []bool{false, true} {
		fake := startFakeNode(t)
		c := newClient(t, Config{OnUnavailable: Allow}, fake.url)
		suspend, n := suspendable(c), c.nodes.all[0]
		if isCombined {
			n.inFlight = append(n.inFlight, time.Now().Add(time.Hour))
		}
		var dials atomic.Int64
		n.pools.Load().lanes[checkLane].DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			if dials.Add(1) == 2 {
				suspend(time.Minute)
			}
			return n.dial(ctx, network, address)
		}
		result := startRequest(context.Background(), c, Request{ClientID: "a", ExactlyOnce: true})
		receive(t, fake.requests).hangUp()
		select {
		case got := <-result:
			if got.Admitted || !errors.Is(got.err, errTooLate) || !errors.Is(got.err, errPaused) {
				t.Errorf("got %+v", got)
			}
		case <-fake.requests:
			t.Error("it was repeated after a minute")
		}
	}
}
