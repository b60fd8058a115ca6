// Command driver runs the shared cases of tests/clients through the public API of the library.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	quorate "example.com/quorate.git/client/go"
)

type object = map[string]any

// A call has the fields of all operations in tests/clients/README.md.
type call struct {
	N, Client, Reservation, Call int
	Op                           string

	URLs                  []string
	TimeoutMs             int64
	Combine, PreferLeader bool
	OnUnavailable, Token  string

	Domain, ID           string
	Descriptors          []quorate.Descriptor
	Hits                 *int64
	Costs                map[string]int64
	Partial, ExactlyOnce bool
	Limit                struct{ Hits, WindowMs int64 }
	TTLMs                int64

	Policy, Namespace, After string
	Key                      quorate.Descriptor
}

// These map the number of a call to its *quorate.Client, *quorate.Reservation or context.CancelFunc.
var clients, reservations, cancels sync.Map

func main() {
	var outputMu sync.Mutex
	output := json.NewEncoder(os.Stdout)
	input := bufio.NewScanner(os.Stdin)
	input.Buffer(nil, 16<<20)
	for input.Scan() {
		var calls []call
		if err := json.Unmarshal(input.Bytes(), &calls); err != nil {
			log.Fatal(err)
		}
		start := make(chan struct{})
		for _, c := range calls {
			ctx, cancel := context.WithCancel(context.Background())
			cancels.Store(c.N, cancel)
			go func() {
				defer cancels.Delete(c.N)
				defer cancel()
				<-start
				ok, err := run(ctx, c)
				result := object{"n": c.N, "ok": ok}
				if err != nil {
					result = object{"n": c.N, "error": errorJSON(err)}
				}
				outputMu.Lock()
				defer outputMu.Unlock()
				if err := output.Encode(result); err != nil {
					log.Fatal(err)
				}
			}()
		}
		close(start)
	}
	if err := input.Err(); err != nil {
		log.Fatal(err)
	}
}

func load[T any](m *sync.Map, n int) T {
	value, _ := m.Load(n)
	typed, _ := value.(T)
	return typed
}

func run(ctx context.Context, c call) (object, error) {
	client := load[*quorate.Client](&clients, c.Client)
	switch c.Op {
	case "client":
		client, err := quorate.New(c.config())
		if err == nil {
			clients.Store(c.N, client.WithErrorCodes())
		}
		return object{}, err
	case "check":
		decision, err := client.Check(ctx, c.request())
		return decisionJSON(decision), err
	case "report":
		decision, err := client.Report(ctx, c.request())
		return decisionJSON(decision), err
	case "reserve":
		reservation, err := client.Reserve(ctx, c.request(), quorate.ReserveOptions{TTL: milliseconds(c.TTLMs)})
		if err != nil {
			return nil, err
		}
		reservations.Store(c.N, reservation)
		return decisionJSON(reservation.Decision), nil
	case "settle":
		return settle(load[*quorate.Reservation](&reservations, c.Reservation), c)
	case "account":
		periods, err := client.Account(ctx, c.Policy, c.Key)
		byName := object{}
		for _, period := range periods {
			if byName[period.Name] == nil { // The first one, as a search finds it.
				byName[period.Name] = periodJSON(period)
			}
		}
		return object{"periods": each(periods, periodJSON), "byName": byName}, err
	case "events":
		for batch, err := range client.Events(ctx, c.Namespace, c.After) {
			if err != nil || len(batch.Events) > 0 {
				return object{"events": each(batch.Events, eventJSON), "cursor": batch.Cursor}, err
			}
		}
	case "cancel":
		if cancel := load[context.CancelFunc](&cancels, c.Call); cancel != nil {
			cancel()
		}
		return object{}, nil
	}
	return nil, fmt.Errorf("%q is not an operation", c.Op)
}

func (c call) config() quorate.Config {
	choices := map[string]quorate.OnUnavailable{"error": quorate.ReturnError, "deny": quorate.Deny, "allow": quorate.Allow}
	return quorate.Config{
		URLs: c.URLs, Token: c.Token, Timeout: milliseconds(c.TimeoutMs), OnUnavailable: choices[c.OnUnavailable],
		DisableCombining: !c.Combine, DisableLeaderPreference: !c.PreferLeader,
	}
}

func (c call) request() quorate.Request {
	return quorate.Request{
		Domain: c.Domain, Descriptors: c.Descriptors, Hits: *c.Hits, NoHits: *c.Hits == 0, Costs: c.Costs,
		Partial: c.Partial, ID: c.ID, ExactlyOnce: c.ExactlyOnce,
		Limit: c.Limit.Hits, LimitWindow: milliseconds(c.Limit.WindowMs),
	}
}

func settle(reservation *quorate.Reservation, c call) (object, error) {
	if c.Hits != nil {
		reservation.Add(*c.Hits)
	}
	for unit, cost := range c.Costs {
		reservation.AddCost(unit, cost)
	}
	settlement, err := reservation.Settle()
	return settlementJSON(settlement), err
}

func each[T any](values []T, toJSON func(T) object) (objects []object) {
	for _, value := range values {
		objects = append(objects, toJSON(value))
	}
	return objects
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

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
	result := object{
		"admitted": d.Admitted, "granted": d.Granted, "limits": each(d.Limits(), limitJSON), "deniedBy": d.DeniedBy,
		"unavailable": d.Unavailable, "unusedCosts": d.UnusedCosts, "headers": headers,
		"recorded": d.Recorded, "reason": d.Reason, "repeated": d.Repeated,
	}
	if d.RetryAfter > 0 {
		result["retryAfter"] = d.RetryAfter.Seconds()
	}
	if remaining, ok := d.Remaining(""); ok {
		result["remaining"] = remaining
	}
	return result
}

func limitJSON(l quorate.Limit) object {
	return object{
		"policy": l.Policy, "name": l.Name, "limit": l.Limit, "remaining": l.Remaining, "resetSeconds": l.ResetSeconds,
		"resetAt": unixOrNil(l.ResetAt), "used": l.Used, "unit": l.Unit, "soft": l.Soft, "skipped": l.Skipped,
	}
}

func settlementJSON(s quorate.Settlement) object {
	costs := object{}
	for unit, cost := range s.Costs {
		costs[unit] = settlementJSON(cost)
	}
	return object{"charged": s.Charged, "refunded": s.Refunded, "overdrawn": s.Overdrawn, "costs": costs}
}

func periodJSON(p quorate.Period) object {
	return object{
		"client": p.Client, "name": p.Name, "unit": p.Unit, "start": unixOrNil(p.Start), "end": unixOrNil(p.End),
		"limit": p.Limit, "granted": p.Granted, "used": p.Used, "reserved": p.Reserved, "overage": p.Overage,
		"remaining": p.Remaining(), "final": p.Final,
		"planLimit": p.PlanLimit, "keys": p.Keys, "soft": p.Soft, "retired": p.Retired,
	}
}

func eventJSON(e quorate.Event) object {
	return object{
		"id": e.ID, "policy": e.Policy, "threshold": e.Threshold, "denied": e.Denied, "period": periodJSON(e.Period),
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
	case errors.Is(err, context.Canceled):
		result["kind"] = "cancelled"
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
