package quorate

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// A combining has a client whose first check, "lone", is in flight to a fake node.
type combining struct {
	*testing.T
	fake       *fakeNode
	client     *Client
	node       *node
	lone       *fakeRequest
	loneResult <-chan error
	cancelLone context.CancelFunc
}

func startCombining(t *testing.T, connections int) *combining {
	c := &combining{T: t, fake: startFakeNode(t)}
	c.client = newClient(t, Config{}, c.fake.url)
	c.node = c.client.nodes.all[0]
	c.node.pools.Load().lanes[checkLane].MaxConnsPerHost = connections
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	c.loneResult, c.cancelLone = startCheck(ctx, c.client, "lone"), cancel
	c.lone = c.expect("lone")
	return c
}

// stopTimer starts a batch that has no timer, so that the test decides when it is sent.
func (c *combining) stopTimer() {
	c.node.mu.Lock()
	defer c.node.mu.Unlock()
	c.node.collecting = newBatch()
	// A start in the future keeps the node busy, however slow the machine is.
	c.node.inFlight = append(c.node.inFlight, time.Now().Add(time.Hour))
}

// collect starts a check, and waits until the batch of stopTimer has it.
func (c *combining) collect(id string) (<-chan error, context.CancelFunc) {
	return c.collectWith(context.Background(), id)
}

func (c *combining) collectWith(ctx context.Context, id string) (<-chan error, context.CancelFunc) {
	c.node.mu.Lock()
	b, before := c.node.collecting, c.node.collecting.waiting
	c.node.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	c.Cleanup(cancel)
	result := startCheck(ctx, c.client, id)
	await(c.T, id+" is collected", func() bool {
		c.node.mu.Lock()
		defer c.node.mu.Unlock()
		return b.waiting > before
	})
	return result, cancel
}

func (c *combining) flush() {
	c.node.mu.Lock()
	defer c.node.mu.Unlock()
	c.node.flush()
}

// expect returns the next request, which must have these checks, in the single form if it is one.
func (c *combining) expect(want ...string) *fakeRequest {
	c.Helper()
	request := receive(c.T, c.fake.requests)
	if ids, isCombined := request.clientIDs(); !slices.Equal(ids, want) || isCombined != (len(want) > 1) {
		c.Fatalf("got the request %.300s, want one for %.20q", request.body, want)
	}
	return request
}

func TestStalledRequestDoesNotHoldUpOtherChecks(t *testing.T) {
	c := startCombining(t, 0)
	result := startCheck(context.Background(), c.client, "a")
	c.expect("a").admit()
	wantNoError(t, result)
}

func TestCanceledLoneCheckDoesNotStrandCollectedOnes(t *testing.T) {
	c := startCombining(t, 0)
	c.stopTimer()
	a, _ := c.collect("a")
	b, _ := c.collect("b")
	c.cancelLone()
	wantUnavailable(t, receive(t, c.loneResult), context.Canceled, true)
	c.expect("a", "b").admit()
	wantNoError(t, a, b)
}

func TestCheckCanceledWhileCollectedIsNeverSent(t *testing.T) {
	c := startCombining(t, 0)
	c.stopTimer()
	a, cancelA := c.collect("a")
	b, _ := c.collect("b")
	cancelA()
	wantUnavailable(t, receive(t, a), context.Canceled, false)
	c.lone.admit()
	c.expect("b").admit()
	wantNoError(t, c.loneResult, b)
}

func TestCheckCanceledWhileItsBatchAwaitsAConnectionIsNeverSent(t *testing.T) {
	c := startCombining(t, 1)
	c.stopTimer()
	a, _ := c.collect("a")
	b, cancelB := c.collect("b")
	d, _ := c.collect("d")
	c.flush()
	cancelB()
	wantUnavailable(t, receive(t, b), context.Canceled, false)
	c.lone.admit()
	c.expect("a", "d").admit()
	wantNoError(t, a, d)
}

func TestCheckCanceledAfterItWasSentLeavesTheOthersTheirAnswers(t *testing.T) {
	c := startCombining(t, 0)
	c.stopTimer()
	a, cancelA := c.collect("a")
	b, _ := c.collect("b")
	c.lone.admit()
	request := c.expect("a", "b")
	cancelA()
	wantUnavailable(t, receive(t, a), context.Canceled, true)
	request.admit()
	wantNoError(t, b)
}

func TestCombinedRequestEndsWhenNobodyWaits(t *testing.T) {
	c := startCombining(t, 0)
	c.stopTimer()
	_, cancelA := c.collect("a")
	_, cancelB := c.collect("b")
	c.lone.admit()
	request := c.expect("a", "b")
	cancelA()
	cancelB()
	receive(t, request.Context().Done())
	await(t, "nothing is in flight", func() bool {
		c.node.mu.Lock()
		defer c.node.mu.Unlock()
		return len(c.node.inFlight) == 1 // that of stopTimer
	})
}

func TestFullBatchIsSentWhileAnotherRequestIsInFlight(t *testing.T) {
	for name, size := range map[string]struct{ checks, bytes int }{"checks": {256, 1}, "bytes": {3, 100 << 10}} {
		t.Run(name, func(t *testing.T) {
			c := startCombining(t, 0)
			c.stopTimer()
			var ids []string
			var results []<-chan error
			for i := range size.checks {
				ids = append(ids, fmt.Sprint(strings.Repeat("x", size.bytes), i))
				result, _ := c.collect(ids[i])
				results = append(results, result)
			}
			c.expect(ids...).admit()
			wantNoError(t, results...)
		})
	}
}

func TestCheckThatTheNodeHandsBackIsResentSingly(t *testing.T) {
	c := startCombining(t, 0)
	c.stopTimer()
	a, _ := c.collect("a")
	b, _ := c.collect("b")
	c.lone.admit()
	c.expect("a", "b").reply(200, `{"responses":[{"resend":true},{"status":200,"body":{"admitted":true,"limits":[{"name":"b"}]}}]}`)
	wantNoError(t, b)
	c.expect("a").admit()
	wantNoError(t, a)
}

func TestRefusedBatchIsResentSinglyAndOnly400StopsCombining(t *testing.T) {
	for _, status := range []int{307, 400, 413, 429} {
		c := startCombining(t, 0)
		c.stopTimer()
		a, _ := c.collect("a")
		b, _ := c.collect("b")
		c.lone.admit()
		c.expect("a", "b").reply(status, "<html>")
		receive(t, c.fake.requests).admit()
		receive(t, c.fake.requests).admit()
		wantNoError(t, a, b)
		if isOld := c.node.oldUntil != (time.Time{}); isOld != (status == 400) {
			t.Errorf("after status %d, combining has stopped: %v", status, isOld)
		}
	}
}

func TestFailedBatchMayHaveHappenedForEachCheck(t *testing.T) {
	for name, fail := range map[string]func(*fakeRequest){
		"lost":     (*fakeRequest).hangUp,
		"503":      func(r *fakeRequest) { r.reply(http.StatusServiceUnavailable, `{"error":"busy"}`) },
		"not JSON": func(r *fakeRequest) { r.reply(200, `{"responses":[`) },
		"too few":  func(r *fakeRequest) { r.reply(200, `{"responses":[{"resend":true}]}`) },
		"empty":    func(r *fakeRequest) { r.reply(200, `{"responses":[{},null]}`) },
	} {
		t.Run(name, func(t *testing.T) {
			c := startCombining(t, 0)
			c.stopTimer()
			a, _ := c.collect("a")
			b, _ := c.collect("b")
			c.lone.admit()
			fail(c.expect("a", "b"))
			wantUnavailable(t, receive(t, a), nil, true)
			wantUnavailable(t, receive(t, b), nil, true)
		})
	}
}

func TestHandedBackCheckLeavesTheMainLaneFree(t *testing.T) {
	c := startCombining(t, 1)
	c.stopTimer()
	c.collect("a")
	c.collect("b")
	c.lone.admit()
	c.expect("a", "b").reply(200, `{"responses":[{"resend":true},{"resend":true}]}`)
	receive(t, c.fake.requests)
	receive(t, c.fake.requests)
	next := startCheck(context.Background(), c.client, "next")
	c.expect("next").admit()
	wantNoError(t, next)
}

func TestStalledRequestsNeitherCollectChecksNorFillTheMainLane(t *testing.T) {
	var c combiner
	start := time.Now()
	for range stalledMax + 1 {
		if c.start(start) != checkLane || !c.isBusy(start) {
			t.Fatal("a new request counts as stalled")
		}
	}
	if later := start.Add(stalledAfter); c.isBusy(later) || c.start(later) != slowLane {
		t.Error("stalled requests delay the next check")
	}
}

func TestBatchAnnouncesTheTimeOfItsLatestCheck(t *testing.T) {
	var none time.Time
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	for _, c := range [][3]time.Time{{early, late, late}, {late, early, late}, {none, late, none}, {late, none, none}} {
		b := newBatch()
		b.add(outgoing{answerBy: c[0]})
		b.add(outgoing{answerBy: c[1]})
		if !b.answerBy.Equal(c[2]) {
			t.Errorf("%v: got %v", c, b.answerBy)
		}
	}
}
