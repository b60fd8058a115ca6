package quorate

import (
	"context"
	"testing"
	"time"
)

const (
	unconfirmed = `{"code":"denial_unconfirmed","error":"not withdrawn"}`
	diskFull    = `{"code":"disk_full"}`
)

func TestOnlyADecisionAdmitsAfterAnUnconfirmedDenial(t *testing.T) {
	for name, body := range map[string]string{"admission by a policy": failedOpen, "answer of a proxy": `{}`} {
		t.Run(name, func(t *testing.T) {
			fake, c := startWithNonce(t, Config{OnUnavailable: Allow}, 1000)
			done := startRequest(context.Background(), c.WithErrorCodes(), withID)
			expectNonce(t, fake, "1000").reply(503, unconfirmed)
			expectNonce(t, fake, "1000;retry").reply(200, body)
			select {
			case got := <-done:
				t.Fatalf("got %+v", got)
			case request := <-fake.requests:
				request.reply(503, diskFull)
			}
			err := receive(t, done).err
			wantUnavailable(t, err, errUnconfirmed, true)
			if code := ErrorCode(err); code != "denial_unconfirmed" {
				t.Errorf("got the code %q", code)
			}
		})
	}
}

func TestUnconfirmedDenialHoldsForLaterRoundsOfAWait(t *testing.T) {
	fake, c := startWithNonce(t, Config{OnUnavailable: Allow}, 1000)
	c.nodes.leader = c.nodes.all[0]
	done := make(chan error, 1)
	go func() {
		_, err := c.Wait(context.Background(), Request{}, time.Hour)
		done <- err
	}()
	expectNonce(t, fake, "1000").reply(503, unconfirmed)
	expectNonce(t, fake, "1000;retry").reply(429, `{"admitted":false,"limits":[],"retryAfterMs":1}`)
	expectNonce(t, fake, "1000").reply(503, diskFull)
	wantUnavailable(t, receive(t, done), errUnconfirmed, true)
}

func TestUnconfirmedDenialHoldsForARoundThatBeginsInAnOutage(t *testing.T) {
	c := newClient(t, Config{OnUnavailable: Allow}, closedURL(t))
	c.outage.signal.Load().raise()
	_, err := c.decide(context.Background(), call{operation: OperationCheck, veto: &veto{errUnconfirmed}})
	wantUnavailable(t, err, errOutage, true)
	wantUnavailable(t, err, errUnconfirmed, true)
}
