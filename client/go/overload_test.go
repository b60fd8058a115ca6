package quorate

import (
	"context"
	"errors"
	"net/http/httptrace"
	"sync"
	"testing"
	"time"
)

// A manualDeadline passes when the test closes done.
type manualDeadline struct {
	context.Context
	done chan struct{}
}

func (d manualDeadline) Done() <-chan struct{} { return d.done }

func (d manualDeadline) Err() error {
	select {
	case <-d.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

func TestCheckThatTimesOutInTheQueueFailsOpenOnlyIfTheNodeIsToBlame(t *testing.T) {
	for name, meanwhile := range map[string]func(*testing.T, *Client, *fakeNode){
		"silence": func(*testing.T, *Client, *fakeNode) {},
		"flood":   func(_ *testing.T, c *Client, _ *fakeNode) { c.inFlight.Add(20_000) },
		"decision": func(t *testing.T, c *Client, fake *fakeNode) {
			go func() { (<-fake.requests).reply(200, admitted) }()
			if _, err := c.Report(context.Background(), Request{Hits: 1}); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fake := startFakeNode(t)
			c := newClient(t, Config{OnUnavailable: Allow, DisableCombining: true}, fake.url)
			c.nodes.endpoints[0].pools.Load().lanes[checkLane].MaxConnsPerHost = 1
			startCheck(context.Background(), c, "has the connection")
			defer expectPath(t, fake, checkPath).admit()

			queued := make(chan struct{})
			onQueued := sync.OnceFunc(func() { close(queued) })
			trace := &httptrace.ClientTrace{GetConn: func(string) { onQueued() }}
			ctx := manualDeadline{httptrace.WithClientTrace(context.Background(), trace), make(chan struct{})}
			check := startRequest(ctx, c, Request{})
			receive(t, queued)
			meanwhile(t, c, fake)
			time.Sleep(fairTime)
			close(ctx.done)

			got, failsOpen := receive(t, check), name == "silence"
			if got.Admitted != failsOpen || errors.Is(got.err, errOverloaded) == failsOpen {
				t.Errorf("got %+v", got)
			}
		})
	}
}

func TestTimeoutThatIsNoticedLateLeavesTimeForTheAnswer(t *testing.T) {
	c := newClient(t, Config{}, startFakeNode(t).url)
	paused := attempts{client: c, call: call{operation: OperationCheck}}
	out, resumed := outgoing{path: checkPath, body: []byte("{}")}, time.Now()
	_, err := paused.send(context.Background(), c.nodes.all[0], out, resumed.Add(-time.Second))
	if waited := time.Since(resumed); waited < fairTime || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v after %v", err, waited)
	}
}

func TestStalledSingleChecksDoNotFillTheLaneOfOthers(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{DisableCombining: true, Timeout: time.Hour}, fake.url)
	c.nodes.endpoints[0].pools.Load().lanes[checkLane].MaxConnsPerHost = stalledMax + 1
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for range stalledMax + 1 {
		startCheck(ctx, c, "closed")
		expectPath(t, fake, checkPath)
	}
	time.Sleep(stalledAfter)
	check := startCheck(ctx, c, "open")
	expectPath(t, fake, checkPath).admit()
	wantNoError(t, check)
}
