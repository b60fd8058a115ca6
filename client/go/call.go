package quorate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

const (
	pauseMin = 10 * time.Millisecond // after all nodes have failed; it doubles each time
	pauseMax = 500 * time.Millisecond
)

// A call is a request that any node can answer.
type call struct {
	operation  Operation // empty unless a caller waits for its decision
	domain     string    // only with an operation
	begunAt    time.Time // only if it can fail open; it may wait for a processor before its schedule starts
	path       string
	body       []byte     // nil for a GET
	repeatable bool       // it takes effect once, however often it arrives
	nonce      *callNonce // nil unless it is a check with an id, a report or a reservation
	veto       *veto      // nil unless it can fail open
	lane       lane
	timeout    time.Duration // applies if it is not 0, and shorter than Config.Timeout
	wait       time.Duration // how long a node may wait before it answers
	// withWait, if set, makes path and body for the wait that is left, so that no node waits too long.
	withWait func(time.Duration) (path string, body []byte)
}

func (c *call) canFailOpen() bool {
	return c.operation == OperationCheck || c.operation == OperationReserve
}

// waitsForQuota reports whether it is a check or a reservation that may wait for its turn.
func (c *call) waitsForQuota() bool { return c.wait > 0 && c.canFailOpen() }

func (c *call) isWaitingCheck() bool { return c.wait > 0 && c.operation == OperationCheck }

// hasShortLivedID reports whether it may have an id that nodes remember for only a minute.
func (c *call) hasShortLivedID() bool {
	return c.repeatable && (c.operation == OperationCheck || c.operation == OperationReport)
}

// attempts is a call in progress, with what its attempts have shown so far.
type attempts struct {
	client   *Client
	call     call
	schedule schedule
	idExpiry *idExpiry // counted from the first attempt that may take effect

	cause           error   // of the most telling failure
	code            string  // holds for all attempts that may have arrived
	mayHaveArrived  bool    // an attempt may have reached a node
	mayHaveHappened bool    // an attempt may have taken effect
	wasDeclined     bool    // a node has left the call to the others
	isClusterFull   bool    // by the latest answer
	failedNodes     []*node // those that have failed by themselves, not by a timeout
	hasTimedOut     bool    // an attempt has used up its time
	wasCrowdedOut   bool    // an attempt has timed out in the queue of a node that decided others
	wasPaused       bool    // this process was too late to send a request
	wasRetryRefused bool    // its nonce is fixed, and the cluster does not accept it

	failedOpen        *answer // the latest answer in which the policies have failed open
	hasFailedOpenLate bool    // it came at the announced time, so a new leader may be about to decide
}

// do sends a call until a node answers. Its errors are [*UnavailableError]s.
func (c *Client) do(ctx context.Context, call call) (*answer, error) {
	t := attempts{client: c, call: call, schedule: newSchedule(ctx, &call, c.config.Timeout), cause: errNotSent}
	now, pause := t.schedule.start, pauseMin
	for count := 1; ctx.Err() == nil && now.Before(t.schedule.end); count++ {
		if call.waitsForQuota() {
			t.findLeader(ctx)
			now = time.Now()
		}
		if call.hasShortLivedID() && !t.mayHaveHappened {
			t.idExpiry = newIDExpiry(now, c.wallTime)
		} else if t.idExpiry.hasPassed() {
			if t.idExpiry.wasSuspended() {
				t.cause, t.wasPaused = errTooLate, true
			}
			break
		}
		choice := c.nodes.choose(now, !c.config.DisableLeaderPreference || call.waitsForQuota())
		if choice.foundOverdue && call.canFailOpen() {
			c.outage.suspect(call.domain)
		}
		if a := t.try(ctx, choice.node, now); a != nil {
			return a, nil
		}
		if !t.mayContinue() {
			break
		}
		if count%choice.nodeCount == 0 {
			sleep(ctx, min(pause, time.Until(t.schedule.end)))
			pause = min(2*pause, pauseMax)
		}
		now = time.Now()
	}
	if call.canFailOpen() && ctx.Err() != context.Canceled && !t.isOwnOverload() {
		c.flood.lookForBacklog()
	}
	if t.failedOpen != nil && !t.isOwnOverload() && !isCanceled(ctx) {
		return t.failedOpen, nil
	}
	return nil, call.veto.apply(t.unavailable(ctx))
}

// findLeader takes its time from the wait, so that the nodes keep all of theirs for the decision.
func (t *attempts) findLeader(ctx context.Context) {
	if t.schedule.waitLeft(time.Now()) < fairTime {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, t.schedule.waitEnd)
	defer cancel()
	t.client.nodes.findLeader(ctx, t.call.domain, t.client.config.Timeout/4)
}

// try makes one attempt, and returns the answer that ends the call, or nil.
func (t *attempts) try(ctx context.Context, n *node, start time.Time) *answer {
	end := start.Add(t.schedule.patience(start, t.schedule.end))
	t.takeNonce()
	for now := start; ; {
		a := t.ask(ctx, n, t.outgoing(start, now), now, end)
		if !t.isNonceRefused(a) {
			return a
		}
		if t.hasFixedNonce() {
			t.cause, t.wasRetryRefused = errRetryRefused, true
			t.vetoFailingOpen(errRetryRefused)
			return nil
		}
		t.call.nonce.value, _ = a.refusalNonce()
		now = time.Now()
		// A pause of this process has taken the time for the resend, which says nothing about the cluster.
		t.wasPaused = t.wasPaused || now.Sub(end) >= noticedLate
		end = now.Add(t.schedule.requestPatience(start, now, t.schedule.end))
		if ctx.Err() != nil || !now.Before(end) {
			t.recordFailure(asUnavailable(n.failure(false, errStaleNonce)), nil, now)
			return nil
		}
	}
}

// ask sends one request of an attempt. It returns the answer, or nil after it has noted a failure.
func (t *attempts) ask(ctx context.Context, n *node, out outgoing, start, end time.Time) *answer {
	var sentAt time.Time
	out.onConnection = func() { sentAt = time.Now() }
	decisions := n.decisions.Load()
	a, err := t.send(ctx, n, out, end)
	if err == nil && out.hasNonce {
		t.client.rememberNonce(a)
	}
	if err == nil && a.isUnconfirmedDenial() {
		t.vetoFailingOpen(errUnconfirmed)
	}
	if err == nil {
		err = t.vetoedAnswer(n, a)
	}
	if err == nil && a.isServerError() && !(t.call.isWaitingCheck() && a.needsNewerMembers()) {
		err = n.failure(!a.isDeclined() && !a.isFull(), errors.New(a.refusal().Reason))
	}
	t.client.outage.learn(&t.call, a)
	if err == nil && !a.Body.Unavailable {
		t.client.nodes.succeeded(n, a.role)
		if t.call.operation == OperationReserve {
			a.Body.Hold.sentAt = start
		}
		if a.isDecision() {
			n.decisions.Add(1)
		}
		if t.failedOpen != nil && !a.isDecision() && !t.isNonceRefused(a) {
			return t.failedOpen
		}
		return a
	}

	now := time.Now()
	if errors.Is(err, errTooLate) {
		t.wasPaused = true
		t.recordFailure(asUnavailable(err), nil, now)
		return nil
	}
	// A node may answer a little before the announced time.
	isLate := !out.answerBy.IsZero() && now.Sub(start) >= out.answerBy.Sub(start)*9/10
	t.hasTimedOut = t.hasTimedOut || isLate || !now.Before(end)
	if isLate || errors.Is(err, context.DeadlineExceeded) {
		wasQueued := cmp.Or(sentAt, now).Sub(start) >= min(fairTime, t.client.config.Timeout/4)
		t.wasCrowdedOut = t.wasCrowdedOut || wasQueued && n.decisions.Load() != decisions
	}
	// A caller that leaves early says nothing about the node. One that leaves late does, or
	// impatient callers would never leave a frozen node.
	hasCallerLeft := ctx.Err() != nil || t.schedule.isPastCallersDeadline(now)
	if a != nil && !a.isDeclined() {
		t.client.nodes.failed(n, now.Add(-headStart))
	} else if a != nil || !hasCallerLeft || now.Sub(start) >= t.schedule.waitLeft(start)+fairTime {
		t.client.nodes.failed(n, now)
	}

	if err == nil {
		t.failedOpen, t.hasFailedOpenLate = a, isLate
		t.cause, t.mayHaveArrived, t.mayHaveHappened = errFailedOpen, true, true
		return nil
	}
	if !hasCallerLeft && now.Before(end) && !slices.Contains(t.failedNodes, n) {
		t.failedNodes = append(t.failedNodes, n)
	}
	t.recordFailure(asUnavailable(err), a, now)
	return nil
}

// outgoing returns the next request of the attempt that began at start.
func (t *attempts) outgoing(start, now time.Time) outgoing {
	out := outgoing{path: t.call.path, body: t.call.body, lane: t.call.lane}
	if t.call.nonce != nil {
		out.hasNonce, out.nonce = true, t.call.nonce.value
		out.isRetry = out.nonce != 0 && t.hasFixedNonce()
	}
	if t.idExpiry != nil {
		out.isTooLate = t.idExpiry.hasPassed
	}
	if t.call.withWait != nil {
		wait := t.schedule.waitLeft(now)
		out.path, out.body = t.call.withWait(wait)
		if wait > 0 {
			out.lane = waitLane
		}
	}
	out.mayWait = out.lane == waitLane
	if t.call.operation == OperationCheck {
		out.answerBy = t.schedule.answerBy(start, now)
	}
	return out
}

func (t *attempts) send(ctx context.Context, n *node, out outgoing, end time.Time) (*answer, error) {
	ctx, cancel := withNetworkDeadline(ctx, end)
	defer cancel()
	if t.call.operation != OperationCheck || t.call.waitsForQuota() {
		return n.exchange(ctx, out)
	}
	if t.client.config.DisableCombining {
		return n.sendSingly(ctx, out)
	}
	// After a timeout a check goes singly, so that the node gets this check's own announced time.
	// So does a retry, because nodes refuse its mark on combined checks.
	if !t.hasTimedOut && !out.isRetry {
		a, err := n.combine(ctx, out)
		if err != nil || !a.Resend {
			return a, err
		}
		// A node without a leader hands checks back immediately, so it never becomes overdue.
		t.client.outage.suspect(t.call.domain)
	}
	out.lane = slowLane
	return n.exchange(ctx, out)
}

// recordFailure notes a failed attempt. It has an answer only if that is a server error, or vetoed.
func (t *attempts) recordFailure(failure *UnavailableError, a *answer, now time.Time) {
	// An attempt that was cut short explains little, unless it is the only one that was sent.
	isOnlyOneSent := failure.MayHaveHappened && !t.call.repeatable
	if t.cause == errNotSent || now.Before(t.schedule.end) || isOnlyOneSent {
		t.cause = failure.Err
	}
	if a == nil && !failure.MayHaveHappened {
		return
	}
	code := ""
	if a != nil {
		code = a.code()
		t.wasDeclined, t.isClusterFull = t.wasDeclined || a.isDeclined(), a.isFull()
	}
	if t.mayHaveArrived {
		code = commonCode(t.code, code)
	}
	t.code, t.mayHaveArrived = code, true
	t.mayHaveHappened = t.mayHaveHappened || failure.MayHaveHappened
}

// mayContinue reports whether another attempt is safe, and has a chance of a better answer.
func (t *attempts) mayContinue() bool {
	switch {
	case t.wasRetryRefused, t.isClusterFull && t.failsOpen():
		return false
	case !t.call.repeatable && (t.mayHaveHappened || t.isClusterFull):
		return false
	case !t.call.repeatable && t.wasDeclined:
		return t.client.nodes.hasHealthy(time.Now())
	}
	return t.failedOpen == nil || t.hasFailedOpenLate || t.client.nodes.hasHealthy(time.Now())
}

// failsOpen reports whether the client admits the call if no node decides, unless there is a veto.
func (t *attempts) failsOpen() bool {
	return t.call.canFailOpen() && t.client.config.OnUnavailable == Allow
}

// isOwnOverload reports whether a pause of this process or its other calls may be why the call has no
// decision. Then only a known outage admits it. A flood does not explain a full cluster, or a node
// that fails open without waiting.
func (t *attempts) isOwnOverload() bool {
	isExplained := t.isClusterFull || t.failedOpen != nil && !t.hasFailedOpenLate
	return t.wasPaused || t.wasCrowdedOut || t.call.canFailOpen() && !isExplained && t.client.flood.hasAffected(t.call.begunAt)
}

// unavailable returns the error of a call that has ended without an answer.
func (t *attempts) unavailable(ctx context.Context) *UnavailableError {
	if context.Cause(ctx) == errOutage {
		return &UnavailableError{MayHaveHappened: t.mayHaveHappened, Err: errOutage}
	}
	cause, now := t.cause, time.Now()
	if ctx.Err() != nil || !now.Before(t.schedule.end) {
		if ending := cmp.Or(ctx.Err(), context.DeadlineExceeded); !errors.Is(cause, ending) {
			cause = fmt.Errorf("%w; %w", cause, ending)
		}
	}
	wouldFailOpen := t.failsOpen() && !isCanceled(ctx)
	if wouldFailOpen && t.schedule.isUnfair(ctx, now) && !t.client.nodes.areAllIn(t.failedNodes) {
		cause = fmt.Errorf("%w; %w", cause, errShortDeadline)
	}
	if t.wasPaused {
		cause = fmt.Errorf("%w; %w", cause, errPaused)
	} else if t.isOwnOverload() {
		cause = fmt.Errorf("%w; %w", cause, errOverloaded)
	}
	return &UnavailableError{MayHaveHappened: t.mayHaveHappened, Err: t.client.withCode(cause, t.code)}
}

// isCanceled reports whether the caller has canceled ctx.
func isCanceled(ctx context.Context) bool {
	return ctx.Err() == context.Canceled && context.Cause(ctx) != errOutage
}

// fetch repeats a call until a node answers, and decodes the body into result. A status other than
// 200 is an error, whose body is decoded too.
func (c *Client) fetch(ctx context.Context, call call, result any) error {
	call.repeatable = true
	a, err := c.do(ctx, call)
	if err != nil {
		return err
	}
	err = json.Unmarshal(a.raw, result)
	if a.Status != http.StatusOK {
		return c.withCode(a.refusal(), a.code())
	}
	if err != nil {
		return &UnavailableError{MayHaveHappened: true, Err: errUnreadable}
	}
	return nil
}
