package quorate

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	batchDelayMax = 5 * time.Millisecond   // so that a slow request does not hold up other checks
	stalledAfter  = 100 * time.Millisecond // such a request is no reason to collect checks
	stalledMax    = 64                     // on checkLane; further requests leave it
	oldNodeFor    = 30 * time.Second       // how long a node that cannot combine gets single checks
)

// A combiner collects the checks for one node while a request to it is in flight.
type combiner struct {
	mu         sync.Mutex
	inFlight   []time.Time // the starts of lone checks and batches, the oldest first
	collecting *batch      // nil if no check is waiting
	oldUntil   time.Time
}

// combine has the results that exchange has for this check, or an answer with Resend.
func (n *node) combine(ctx context.Context, check outgoing) (*answer, error) {
	n.mu.Lock()
	now := time.Now()
	if !n.isBusy(now) || len(check.body) >= batchBytesMax || now.Before(n.oldUntil) {
		check.lane = n.start(now)
		n.mu.Unlock()
		defer n.finish(now)
		return n.exchange(ctx, check)
	}
	b, index := n.collect(check)
	n.mu.Unlock()

	select {
	case <-ctx.Done():
		wasSent := n.leave(b, index)
		return nil, n.failure(wasSent, context.Cause(ctx))
	case <-b.done:
	}
	switch {
	case b.err != nil || b.sentCount == 1 || b.answer.isServerError():
		return b.answer, b.err
	case b.answer.Status >= http.StatusMultipleChoices: // Nothing was charged, and each check may fare differently.
		return n.exchange(ctx, check)
	}
	return b.answerOf(index), nil
}

// sendSingly is like exchange, but leaves checkLane while stalled checks fill it.
func (n *node) sendSingly(ctx context.Context, check outgoing) (*answer, error) {
	n.mu.Lock()
	check.lane = n.lane(time.Now())
	n.mu.Unlock()

	// Only a check with a connection is registered, so that a flood does not make inFlight long.
	var start time.Time
	onConnection := check.onConnection
	check.onConnection = func() {
		onConnection()
		n.mu.Lock()
		defer n.mu.Unlock()
		if start.IsZero() {
			start = time.Now()
			n.start(start)
		}
	}
	a, err := n.exchange(ctx, check)
	if !start.IsZero() {
		n.finish(start)
	}
	return a, err
}

// isBusy reports whether a request is in flight that is likely to end soon. It needs c.mu.
func (c *combiner) isBusy(now time.Time) bool {
	return len(c.inFlight) > 0 && now.Sub(c.inFlight[len(c.inFlight)-1]) < stalledAfter
}

// start registers a request, and returns its lane. It needs c.mu.
func (c *combiner) start(now time.Time) lane {
	c.inFlight = append(c.inFlight, now)
	return c.lane(now)
}

// lane returns one that stalled requests do not fill. It needs c.mu.
func (c *combiner) lane(now time.Time) lane {
	if len(c.inFlight) > stalledMax && now.Sub(c.inFlight[stalledMax-1]) >= stalledAfter {
		return slowLane
	}
	return checkLane
}

// finish ends the request that began at start, and sends what was collected meanwhile.
func (n *node) finish(start time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := slices.Index(n.inFlight, start)
	n.inFlight = slices.Delete(n.inFlight, i, i+1)
	n.flush()
}

// collect adds a check to the collecting batch, and returns its index there. It needs n.mu.
func (n *node) collect(check outgoing) (*batch, int) {
	if n.collecting == nil {
		b := newBatch()
		n.collecting = b
		time.AfterFunc(batchDelayMax, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			if n.collecting == b {
				n.flush()
			}
		})
	}
	b := n.collecting
	index := b.add(check)
	if b.isFull() {
		n.flush()
	}
	return b, index
}

// leave removes a caller from a batch, and reports whether its check was sent.
func (n *node) leave(b *batch, index int) (wasSent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !b.isSent {
		b.checks[index] = nil
	}
	b.waiting--
	if b.waiting == 0 && b.cancel != nil {
		b.cancel()
	}
	return b.isSent
}

// flush starts the request of the collecting batch, if any. It needs n.mu.
func (n *node) flush() {
	b := n.collecting
	n.collecting = nil
	if b == nil || b.waiting == 0 {
		return
	}
	// The request belongs to no caller, so it has nobody's deadline or trace context.
	ctx, cancel := context.WithCancel(context.Background())
	b.cancel = cancel
	now := time.Now()
	lane := n.start(now)
	go func() {
		defer close(b.done)
		defer n.finish(now)
		defer cancel()
		n.sendBatch(ctx, b, lane)
	}()
}

func (n *node) sendBatch(ctx context.Context, b *batch, lane lane) {
	body := b.blankBody()
	b.answer, b.err = n.exchange(ctx, outgoing{
		path: checkPath, body: body, lane: lane, answerBy: b.answerBy, isTooLate: b.isTooLate,
		hasNonce: b.hasNonce, nonce: b.nonce,
		onConnection: func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			b.fill(body)
		},
	})
	if b.err != nil || b.sentCount <= 1 {
		return
	}
	switch {
	case b.answer.Status == http.StatusBadRequest:
		n.mu.Lock()
		defer n.mu.Unlock()
		n.oldUntil = time.Now().Add(oldNodeFor)
	case b.answer.Status < http.StatusMultipleChoices && len(b.answer.Body.Responses) != b.sentCount:
		b.answer, b.err = nil, n.failure(true, errUnreadable)
	}
}
