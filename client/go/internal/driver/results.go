package main

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	quorate "example.com/quorate.git/client/go"
)

func each[T any](values []T, toJSON func(T) object) (objects []object) {
	for _, value := range values {
		objects = append(objects, toJSON(value))
	}
	return objects
}

func unixOrNil(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return t.Unix()
}

func decisionJSON(d quorate.Decision) object {
	header, headers := http.Header{}, object{}
	d.SetHeaders(header)
	for name := range header {
		headers[strings.ToLower(name)] = header.Get(name)
	}
	limits := each(d.Limits(), func(l quorate.Limit) object { return limitJSON(l, d.OverflowTo(l)) })
	result := object{
		"admitted": d.Admitted, "granted": d.Granted, "limits": limits, "deniedBy": d.DeniedBy,
		"unavailable": d.Unavailable, "unusedCosts": d.UnusedCosts, "headers": headers,
		"recorded": d.Recorded, "reason": d.Reason, "repeated": d.Repeated, "late": d.Late, "unmatched": d.Unmatched,
	}
	if d.RetryAfter > 0 {
		result["retryAfter"] = d.RetryAfter.Seconds()
		result["retryAfterMs"] = d.RetryAfterMs
	}
	if d.BlockedFor > 0 {
		result["blockedSeconds"] = d.BlockedFor.Seconds()
	}
	if remaining, ok := d.Remaining(""); ok {
		result["remaining"] = remaining
	}
	if remaining, ok := d.Remaining("tokens"); ok {
		result["remainingTokens"] = remaining
	}
	return result
}

func limitJSON(l quorate.Limit, overflowTo string) object {
	return object{
		"policy": l.Policy, "name": l.Name, "limit": l.Limit, "remaining": l.Remaining, "resetSeconds": l.ResetSeconds,
		"resetAt": unixOrNil(l.ResetAt), "used": l.Used, "unit": l.Unit, "soft": l.Soft, "skipped": l.Skipped,
		"overflowTo": overflowTo,
	}
}

func settlementJSON(s quorate.Settlement) object {
	costs := object{}
	for unit, cost := range s.Costs {
		costs[unit] = settlementJSON(cost)
	}
	return object{"charged": s.Charged, "refunded": s.Refunded, "overdrawn": s.Overdrawn, "costs": costs}
}

func periodJSON(p quorate.DetailedPeriod) object {
	return object{
		"client": p.Client, "name": p.Name, "unit": p.Unit, "start": unixOrNil(p.Start), "end": unixOrNil(p.End),
		"limit": p.Limit, "granted": p.Granted, "used": p.Used, "reserved": p.Reserved, "overage": p.Overage,
		"remaining": p.Remaining(), "final": p.Final, "drawn": p.Drawn, "overdrawn": p.Overdrawn,
		"planLimit": p.PlanLimit, "keys": p.Keys, "soft": p.Soft, "retired": p.Retired,
	}
}

func adjustedJSON(a quorate.Adjusted) object {
	result := object{"repeated": a.Repeated}
	if a.Period != nil {
		result["period"] = periodJSON(quorate.DetailedPeriod{Period: *a.Period, Overdrawn: a.Overdrawn})
	}
	if b := a.Before; b != nil {
		result["before"] = object{
			"limit": b.Limit, "planLimit": b.PlanLimit, "granted": b.Granted, "used": b.Used, "reserved": b.Reserved,
			"drawn": b.Drawn,
		}
	}
	return result
}

func eventJSON(e quorate.DetailedEvent) object {
	return object{
		"id": e.ID, "policy": e.Policy, "threshold": e.Threshold, "denied": e.Denied, "cutOff": e.CutOff,
		"period": periodJSON(quorate.DetailedPeriod{Period: e.Period, Overdrawn: e.Overdrawn}),
	}
}

func errorJSON(err error) object {
	var (
		refused     *quorate.RefusedError
		unavailable *quorate.UnavailableError
		denied      *quorate.DeniedError
		missed      *quorate.MissedEventsError
	)
	result := object{"kind": "other", "message": err.Error(), "code": quorate.ErrorCode(err)}
	switch {
	case errors.Is(err, context.Canceled) || errors.Is(err, errCallersDeadline):
		result["kind"] = "cancelled"
	case errors.Is(err, quorate.ErrClosed):
		result["kind"] = "closed"
	case errors.Is(err, quorate.ErrInvalid):
		result["kind"] = "invalid"
	case errors.As(err, &refused):
		result["kind"], result["status"] = "refused", refused.Status
	case errors.As(err, &unavailable):
		result["kind"], result["mayHaveHappened"] = "unavailable", unavailable.MayHaveHappened
	case errors.As(err, &denied):
		result["kind"], result["decision"] = "denied", decisionJSON(denied.Decision)
	case errors.As(err, &missed):
		result["kind"], result["oldest"] = "missedEvents", missed.Oldest
	}
	return result
}
