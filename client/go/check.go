package quorate

import (
	"context"
	"errors"
	"log/slog"
	"time"
)

const (
	checkPath  = "/v1/check"
	reportPath = "/v1/report"
)

// Check charges a request if its limits allow it. A denial is a [Decision], not an error. A check
// that may have reached a node is repeated only if it has an ID, is ExactlyOnce, or only reads.
func (c *Client) Check(ctx context.Context, request Request) (Decision, error) {
	start := time.Now()
	decision, err := c.check(ctx, &request)
	return c.conclude(ctx, OperationCheck, request.domain(), start, decision, err)
}

func (c *Client) check(ctx context.Context, request *Request) (Decision, error) {
	if err := c.begin(); err != nil {
		return Decision{}, err
	}
	defer c.end()
	body, err := request.encode(1, checkBytesMax)
	if err != nil {
		return Decision{}, err
	}
	check := call{
		operation: OperationCheck, domain: request.domain(),
		path: checkPath, body: body, repeatable: request.isRepeatable(), lane: checkLane, veto: new(veto),
	}
	if request.hasID() {
		check.nonce = new(callNonce)
	}
	answer, err := c.decide(ctx, check)
	if err != nil {
		return Decision{}, err
	}
	return c.readDecision(answer, request.hits(1))
}

// Report charges what was already spent, so no limit denies it. It is repeated until a node
// confirms it, and charged once. OnUnavailable does not apply. If no limit takes the report, the
// decision is not Recorded, and the client logs a warning unless the customer is exempt.
func (c *Client) Report(ctx context.Context, spent Request) (Decision, error) {
	return c.ReportAt(ctx, spent, time.Time{})
}

// ReportAt is like [Client.Report] for what was spent at this time; the zero time means now.
// Accounts charge the period that contains it, or the open one if that is final. The decision is
// then Late. Give the same time when you send the report again.
//
// A node refuses the report with the code "report_too_old" if it no longer knows whether its
// ID has counted. Nodes before 0.5 refuse any time.
func (c *Client) ReportAt(ctx context.Context, spent Request, at time.Time) (Decision, error) {
	start := time.Now()
	decision, err := c.report(ctx, &spent, at)
	return c.conclude(ctx, OperationReport, spent.domain(), start, decision, err)
}

func (c *Client) report(ctx context.Context, spent *Request, at time.Time) (Decision, error) {
	if err := c.begin(); err != nil {
		return Decision{}, err
	}
	defer c.end()
	c.flood.begin()
	defer c.flood.end()
	spent.ExactlyOnce = true
	body, err := spent.encode(0, otherBytesMax)
	if err != nil {
		return Decision{}, err
	}
	if !at.IsZero() {
		body = withTime(body, at)
	}
	answer, err := c.do(ctx, call{
		operation: OperationReport, domain: spent.domain(),
		path: reportPath, body: body, repeatable: true, nonce: new(callNonce),
	})
	if err != nil {
		return Decision{}, err
	}
	decision, err := c.readDecision(answer, spent.hits(0))
	if err != nil {
		return Decision{}, err
	}
	decision.Recorded = answer.Body.Recorded == nil || *answer.Body.Recorded
	decision.Reason, _ = answer.Body.Reason.(string)
	decision.Repeated, decision.Late = answer.Body.Repeated, answer.Body.Late
	if !decision.Recorded && decision.Reason != "exempt" {
		c.warnings.warn(unrecordedReport, slog.String("reason", decision.Reason), slog.String("domain", spent.domain()))
	}
	return decision, nil
}

// decide is like do for a check or a reservation, which ends with errOutage once an outage is known.
func (c *Client) decide(ctx context.Context, call call) (*answer, error) {
	// Counting comes first, because a flood also queues at the lock of the outage.
	call.begunAt = time.Now()
	c.flood.begin()
	defer c.flood.end()
	if c.config.OnUnavailable != Allow {
		return c.do(ctx, call)
	}
	known := c.outage.watch()
	if known.Err() != nil && !isCanceled(ctx) {
		return nil, call.veto.apply(&UnavailableError{Err: errOutage})
	}
	ctx, release := context.WithCancelCause(ctx)
	defer release(nil)
	stop := context.AfterFunc(known, func() { release(errOutage) })
	defer stop()
	return c.do(ctx, call)
}

// conclude applies OnUnavailable to the result of a call, logs what is wrong with it, and calls the observer.
func (c *Client) conclude(
	ctx context.Context, operation Operation, domain string, start time.Time, decision Decision, err error,
) (Decision, error) {
	cause := err
	switch {
	case operation != OperationReport && isUndecided(err):
		decision, err = c.onUnavailable(domain, err)
	case decision.Unavailable:
		c.warnings.warn(openByPolicy, slog.String("domain", domain))
	case decision.Unmatched && operation != OperationReport: // A report has a warning of its own.
		c.warnings.warnOnce(unmatchedDomain, domain, slog.String("domain", escaped(domain)))
	}
	if c.observer != nil {
		c.observe(ctx, Observation{
			Operation: operation, Domain: domain, Duration: time.Since(start),
			Outcome: outcomeOf(decision, cause), Decision: decision, Err: cause,
		})
	}
	return decision, err
}

// isUndecided reports whether OnUnavailable applies to an error. A cancellation stays an error,
// because the sender of an HTTP request can cause one to evade its limit.
func isUndecided(err error) bool {
	return asUnavailable(err) != nil && !errors.Is(err, context.Canceled)
}

func (c *Client) onUnavailable(domain string, err error) (Decision, error) {
	details := []slog.Attr{slog.Any("error", err), slog.String("domain", domain)}
	switch {
	case c.config.OnUnavailable == ReturnError:
		c.warnings.warn(undecidedFails, details...)
		return Decision{}, err
	case c.config.OnUnavailable != Allow:
		c.warnings.warn(undecidedIsDenied, details...)
		return Decision{Unavailable: true}, nil
	case errors.Is(err, errShortDeadline):
		c.warnings.warn(shortDeadline, details...)
		return Decision{}, err
	case errors.Is(err, errOverloaded), errors.Is(err, errPaused), errors.Is(err, errRetryRefused),
		errors.Is(err, errUnconfirmed): // None shows an outage.
		c.warnings.warn(overloadedClient, details...)
		return Decision{}, err
	}
	c.warnings.warn(openByClient, details...)
	return Decision{Admitted: true, Unavailable: true}, nil
}
