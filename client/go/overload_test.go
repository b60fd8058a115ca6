package quorate

import (
	"context"
	"errors"
	"net/http/httptrace"
	"runtime"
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

// floodBriefly has the effect of a flood that begins and ends.
func floodBriefly(c *Client) {
	for range floodAbove + 1 {
		c.flood.begin()
	}
	for range floodAbove + 1 {
		c.flood.end()
	}
}

func TestFloodKeepsSentChecksFromFailingOpen(t *testing.T) {
	reply := func(status int, body string) func(*fakeRequest, manualDeadline) {
		return func(request *fakeRequest, _ manualDeadline) { request.reply(status, body) }
	}
	for name, test := range map[string]struct {
		end            func(*fakeRequest, manualDeadline)
		failsOpenStill bool
	}{
		"timeout":           {func(_ *fakeRequest, ctx manualDeadline) { close(ctx.done) }, false},
		"lost connection":   {func(request *fakeRequest, _ manualDeadline) { request.hangUp() }, false},
		"overloaded node":   {reply(503, `{"code":"overloaded"}`), false},
		"full cluster":      {reply(503, `{"code":"counters_full"}`), true},
		"policy fails open": {reply(200, failedOpen), true},
	} {
		t.Run(name, func(t *testing.T) {
			for _, isFlooded := range []bool{false, true} {
				fake := startFakeNode(t)
				c := newClient(t, Config{OnUnavailable: Allow}, fake.url)
				ctx := manualDeadline{context.Background(), make(chan struct{})}
				check := startRequest(ctx, c, Request{})
				request := expectPath(t, fake, checkPath)
				if isFlooded {
					floodBriefly(c)
				}
				test.end(request, ctx)
				got, failsOpen := receive(t, check), !isFlooded || test.failsOpenStill
				if got.Admitted != failsOpen || errors.Is(got.err, errOverloaded) == failsOpen {
					t.Errorf("with flood %v: got %+v", isFlooded, got)
				}
			}
		})
	}
}

func TestKnownOutageAdmitsAFlood(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{OnUnavailable: Allow}, fake.url)
	waiting := startRequest(context.Background(), c, Request{})
	expectPath(t, fake, checkPath)
	floodBriefly(c)
	c.outage.mu.Lock()
	c.outage.state.phase, c.outage.state.tickAt = phaseKnown, time.Now().Add(time.Hour)
	c.outage.step(eventCall)
	c.outage.mu.Unlock()
	for _, check := range []<-chan result{waiting, startRequest(context.Background(), c, Request{})} {
		if got := receive(t, check); !got.Admitted {
			t.Errorf("got %+v", got)
		}
	}
}

func TestTimeWithoutAProcessorDoesNotMakeAnOutageKnown(t *testing.T) {
	o := newClient(t, Config{OnUnavailable: Allow}, startFakeNode(t).url).outage
	now := time.Now()
	o.state.suspect(now.Add(-o.state.knownAfter))
	o.state.calledAt, o.state.tickAt = now, now.Add(-time.Second)
	if o.handle(eventTick); o.watch().Err() != nil {
		t.Error("the outage is known")
	}
}

func TestFloodAffectsCallsUntilShortlyAfterItsEnd(t *testing.T) {
	var f flood
	for range floodAbove {
		f.begin()
	}
	if f.hasAffected(time.Now()) {
		t.Error("it is a flood too early")
	}
	f.begin()
	beforeEnd := time.Now()
	f.end()
	if !f.hasAffected(beforeEnd.Add(floodLingers-1)) || f.hasAffected(time.Now().Add(floodLingers)) {
		t.Errorf("it was seen at %v, and ended at %v", f.seenAt.Load(), beforeEnd)
	}
}

func TestCallsThatWaitForAProcessorCountAsFlood(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	// The scheduler is not strictly fair, so the yields may let too few calls begin.
	await(t, "a flood is seen", func() bool {
		var f flood
		var calls sync.WaitGroup
		start := time.Now()
		for range 2 * floodAbove {
			calls.Go(func() {
				f.begin()
				f.end()
			})
		}
		f.lookForBacklog()
		calls.Wait()
		return f.hasAffected(start)
	})
}

func TestCheckThatTimesOutInTheQueueFailsOpenOnlyIfTheNodeIsToBlame(t *testing.T) {
	for name, meanwhile := range map[string]func(*testing.T, *Client, *fakeNode){
		"silence": func(*testing.T, *Client, *fakeNode) {},
		"flood":   func(_ *testing.T, c *Client, _ *fakeNode) { floodBriefly(c) },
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
	ctx := t.Context()
	for range stalledMax + 1 {
		startCheck(ctx, c, "closed")
		expectPath(t, fake, checkPath)
	}
	time.Sleep(stalledAfter)
	check := startCheck(ctx, c, "open")
	expectPath(t, fake, checkPath).admit()
	wantNoError(t, check)
}
