package quorate

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	checkPath      = "/v1/check"
	batchChecksMax = 256
	batchBytesMax  = 256 << 10
	batchDelayMax  = 5 * time.Millisecond // so that a stalled request does not hold up other checks
	oldNodeFor     = 30 * time.Second     // how long a node that cannot combine gets single checks
)

// A combiner collects the checks for one node while a request to it is in flight.
type combiner struct {
	mu         sync.Mutex
	inFlight   int    // lone checks and batches
	collecting *batch // nil if inFlight is 0
	oldUntil   time.Time
}

// A batch has the checks of one combined request. combiner.mu guards it until done is closed.
type batch struct {
	checks  [][]byte // a caller that leaves before isSent removes its own
	size    int      // at least that of checks, with a comma for each
	waiting int      // callers that have not left
	isSent  bool
	cancel  context.CancelFunc // ends the request; nil while the batch is collecting

	done  chan struct{}
	outer *answer
	err   error
}

// combine has the same results as exchange has for this check.
func (n *node) combine(ctx context.Context, check call) (*answer, error) {
	n.mu.Lock()
	if n.inFlight == 0 || len(check.body) >= batchBytesMax || time.Until(n.oldUntil) > 0 {
		n.inFlight++
		n.mu.Unlock()
		defer n.finish()
		return n.exchange(ctx, check, func() {})
	}
	b := n.collect(check.body)
	n.mu.Unlock()

	isOwn := func(other []byte) bool { return &other[0] == &check.body[0] }
	select {
	case <-ctx.Done():
		return nil, n.failure(n.leave(b, isOwn), ctx.Err())
	case <-b.done:
	}
	if b.err != nil || len(b.checks) == 1 || b.outer.Status >= http.StatusInternalServerError {
		return b.outer, b.err
	} else if b.outer.Status < http.StatusMultipleChoices {
		if own := &b.outer.Body.Responses[slices.IndexFunc(b.checks, isOwn)]; !own.Resend {
			own.role = b.outer.role
			return own, nil
		}
	}
	return n.exchange(ctx, check, func() {})
}

// collect adds a check to the collecting batch. The caller holds n.mu.
func (n *node) collect(check []byte) *batch {
	b := n.collecting
	if b == nil {
		b = &batch{done: make(chan struct{})}
		n.collecting = b
		time.AfterFunc(batchDelayMax, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			if n.collecting == b {
				n.flush()
			}
		})
	}
	b.checks, b.size, b.waiting = append(b.checks, check), b.size+len(check)+1, b.waiting+1
	if len(b.checks) == batchChecksMax || b.size >= batchBytesMax {
		n.flush()
	}
	return b
}

// leave removes a caller from a batch, and reports whether its check was sent.
func (n *node) leave(b *batch, isOwn func([]byte) bool) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !b.isSent {
		b.checks = slices.DeleteFunc(b.checks, isOwn)
	}
	if b.waiting--; b.waiting == 0 && b.cancel != nil {
		b.cancel()
	}
	return b.isSent
}

// finish ends a request in flight.
func (n *node) finish() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.inFlight--
	n.flush()
}

// flush starts the request of the collecting batch, if any. The caller holds n.mu.
func (n *node) flush() {
	if b := n.collecting; b != nil && b.waiting > 0 {
		ctx, cancel := context.WithCancel(context.Background())
		n.inFlight, b.cancel = n.inFlight+1, cancel
		go n.send(ctx, b)
	}
	n.collecting = nil
}

func (n *node) send(ctx context.Context, b *batch) {
	defer close(b.done)
	defer n.finish()
	defer b.cancel()
	// Callers can withdraw until there is a connection, so the body is filled only then. net/http
	// needs its length earlier, so spaces take the place of withdrawn checks.
	body := bytes.Repeat([]byte(" "), b.size+len(`{"requests":[]}`))
	b.outer, b.err = n.exchange(ctx, call{path: checkPath, body: body}, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		b.isSent = true
		if len(b.checks) == 1 {
			copy(body, b.checks[0])
		} else {
			_ = fmt.Appendf(body[:0], `{"requests":[%s]}`, bytes.Join(b.checks, []byte(",")))
		}
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	if isCombined := b.err == nil && len(b.checks) > 1; isCombined && b.outer.Status == http.StatusBadRequest {
		n.oldUntil = time.Now().Add(oldNodeFor)
	} else if isCombined && b.outer.Status < http.StatusMultipleChoices && len(b.outer.Body.Responses) != len(b.checks) {
		b.err = n.failure(true, errUnreadable)
	}
}
