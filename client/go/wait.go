package quorate

import (
	"context"
	"fmt"
	"time"
)

const (
	// waitMin is sent when a wait has run out. A request without a wait could start a block, and
	// would pass those that wait.
	waitMin = time.Millisecond
	// roundMin keeps a denial that comes immediately from causing a busy loop.
	roundMin = time.Second
	// queueEarly is how long before its quota returns a call joins the queue of a node.
	queueEarly = 30 * time.Second
	// These leave time to ask a second node while the nonce is valid. A round must exceed queueEarly.
	roundMax          = 40 * time.Second
	waitingAttemptMax = 45 * time.Second
	// uncertainPauseMax lets a round find the id of an attempt that was charged late, before nodes forget it.
	// A denied retry does not rule that out, because clusters below feature level 6 withdraw nothing.
	uncertainPauseMax = 30 * time.Second
)

// A Waiter waits for a turn, as [Client.Wait] does.
type Waiter interface {
	Wait(ctx context.Context, request Request, atMost time.Duration) (Decision, error)
}

var _ Waiter = (*Client)(nil)

// Wait is a [Client.Check] that waits for its turn instead of being denied. Config.Timeout comes in
// addition, and the wait ends before the deadline of ctx. If it cannot be long enough, the result is
// a denial, not an error. The request starts no block, and is charged exactly once.
func (c *Client) Wait(ctx context.Context, request Request, atMost time.Duration) (Decision, error) {
	start := time.Now()
	decision, err := c.wait(ctx, &request, max(atMost, waitMin))
	return c.conclude(ctx, OperationCheck, request.domain(), start, decision, err)
}

func (c *Client) wait(ctx context.Context, request *Request, atMost time.Duration) (Decision, error) {
	if err := c.begin(); err != nil {
		return Decision{}, err
	}
	defer c.end()
	request.ExactlyOnce = true
	body, err := request.encode(1, checkBytesMax)
	if err != nil {
		return Decision{}, err
	}
	answer, err := c.decideInRounds(ctx, call{
		operation: OperationCheck, domain: request.domain(), repeatable: true, nonce: new(callNonce), lane: waitLane,
		wait: c.waitWithin(ctx, atMost),
		withWait: func(left time.Duration) (string, []byte) {
			return checkPath, fmt.Appendf(nil, `{"wait":%q,%s`, duration(max(left, waitMin)), body[len("{"):])
		},
	})
	if err != nil {
		return Decision{}, err
	}
	// The cluster decides other checks, so failing open would lift the limit for a whole upgrade.
	if answer.needsNewerMembers() {
		return Decision{}, c.withCode(answer.refusal(), answer.code())
	}
	return c.readDecision(answer, request.hits(1))
}

// decideInRounds is like decide for a call whose wait may be longer than roundMax.
func (c *Client) decideInRounds(ctx context.Context, call call) (*answer, error) {
	var closed <-chan struct{} // Checks still work after Close.
	if call.operation == OperationReserve {
		closed = c.open.Done()
	}
	call.veto = new(veto)
	for left := call.wait; ; {
		start := time.Now()
		call.wait = min(left, roundMax)
		a, err := c.decide(ctx, call)
		if err != nil || left <= roundMax || !a.isDecision() || a.Body.Admitted {
			return a, err
		}
		retry := time.Duration(a.retryAfterMs()) * time.Millisecond
		if retry <= 0 || retry > left-time.Since(start) {
			return a, nil
		}
		select {
		case <-time.After(pauseAfterRound(retry, time.Since(start), call.nonce.mayBeChargedLate)):
		case <-ctx.Done():
		case <-closed:
			return nil, ErrClosed
		}
		if ctx.Err() != nil {
			if isCanceled(ctx) {
				return nil, &UnavailableError{Err: ctx.Err()}
			}
			return a, nil
		}
		left = max(left-time.Since(start), waitMin)
	}
}

// pauseAfterRound returns when the next round begins, after a denial whose quota returns in retry.
func pauseAfterRound(retry, roundTook time.Duration, mayBeChargedLate bool) time.Duration {
	pause := max(retry-queueEarly, roundMin-roundTook)
	if mayBeChargedLate {
		return min(pause, uncertainPauseMax)
	}
	return pause
}

// waitWithin shortens a wait for quota so that a denial arrives before the deadline of ctx.
// Otherwise OnUnavailable would apply.
func (c *Client) waitWithin(ctx context.Context, wait time.Duration) time.Duration {
	if wait <= 0 {
		return 0
	}
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		forAnswer := max(min(left/4, c.config.Timeout), fairTime)
		wait = min(wait, left-forAnswer)
	}
	return max(wait, waitMin)
}
