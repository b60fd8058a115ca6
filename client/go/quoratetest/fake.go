// Package quoratetest has a fake [quorate.Limiter] for the tests of a service. It needs no node,
// and knows no policies: the test chooses the decisions.
package quoratetest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	quorate "example.com/quorate.git/client/go"
)

// A Fake records its calls. The zero value admits everything. Goroutines may share it.
type Fake struct {
	// Decide, if set, answers each check and reservation; see [Quota]. An error fails a report too,
	// but a denial does not, and a report takes only Late from the decision. Set it before the first call.
	Decide func(quorate.Request) (quorate.Decision, error)

	// OnReset, if set, gets each reset, and its error fails it. A reset does not reach Decide.
	OnReset func(request quorate.Request, policy string) error

	mu    sync.Mutex
	calls []Call
}

var (
	_ quorate.Limiter  = (*Fake)(nil)
	_ quorate.Waiter   = (*Fake)(nil)
	_ quorate.Resetter = (*Fake)(nil)
)

// OperationReset marks the [Call] of a reset.
const OperationReset quorate.Operation = "reset"

// A Call is a check, reservation, report or reset that a [Fake] has received.
type Call struct {
	Operation quorate.Operation
	Request   quorate.Request
	Time      time.Time      // what was given to ReportAt
	Wait      time.Duration  // what was given to Wait or Reserve; a fake answers immediately
	Policy    string         // what was given to Reset
	Settled   *quorate.Usage // what was counted in a reservation; nil until it is settled

	_ struct{} // Literals must name their fields, so that more can be added.
}

// Calls returns all calls so far, the oldest first.
func (f *Fake) Calls() []Call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

// Check returns the result of Decide. Like the real client, it fails if ctx has ended.
func (f *Fake) Check(ctx context.Context, request quorate.Request) (quorate.Decision, error) {
	f.record(Call{Operation: quorate.OperationCheck, Request: request})
	return f.decide(ctx, request)
}

// Wait is like Check, and records how long the caller would have waited.
func (f *Fake) Wait(ctx context.Context, request quorate.Request, atMost time.Duration) (quorate.Decision, error) {
	f.record(Call{Operation: quorate.OperationCheck, Request: request, Wait: atMost})
	return f.decide(ctx, request)
}

// Reset records the call, and returns the error of OnReset.
func (f *Fake) Reset(ctx context.Context, request quorate.Request, policy string) (quorate.Reset, error) {
	f.record(Call{Operation: OperationReset, Request: request, Policy: policy})
	if err := ctx.Err(); err != nil {
		return quorate.Reset{}, &quorate.UnavailableError{Err: err}
	}
	if f.OnReset == nil {
		return quorate.Reset{}, nil
	}
	return quorate.Reset{}, f.OnReset(request, policy)
}

// Report records what was spent.
func (f *Fake) Report(ctx context.Context, spent quorate.Request) (quorate.Decision, error) {
	return f.ReportAt(ctx, spent, time.Time{})
}

// ReportAt records what was spent, and when.
func (f *Fake) ReportAt(ctx context.Context, spent quorate.Request, at time.Time) (quorate.Decision, error) {
	f.record(Call{Operation: quorate.OperationReport, Request: spent, Time: at})
	spent.NoHits = spent.NoHits || spent.Hits == 0 // Only in a report, 0 does not mean 1.
	decision, err := f.decide(ctx, spent)
	if err != nil {
		return quorate.Decision{}, err
	}
	return quorate.Decision{Admitted: true, Granted: max(hits(spent), 0), Recorded: true, Late: decision.Late}, nil
}

// Reserve returns a [*quorate.DeniedError] if Decide denies the estimate. Settling the reservation
// sets Settled in its [Call].
func (f *Fake) Reserve(ctx context.Context, estimate quorate.Request, options quorate.ReserveOptions) (*quorate.Reservation, error) {
	index := f.record(Call{Operation: quorate.OperationReserve, Request: estimate, Wait: options.Wait})
	decision, err := f.decide(ctx, estimate)
	if err != nil {
		return nil, err
	}
	if !decision.Admitted {
		return nil, &quorate.DeniedError{Decision: decision}
	}
	return quorate.NewReservation(decision, func(used quorate.Usage) (quorate.Settlement, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.calls[index].Settled = &used
		return settle(f.calls[index].Request, used), nil
	}), nil
}

// record returns the index of the call. It copies the maps, which the caller may reuse.
func (f *Fake) record(call Call) int {
	request := &call.Request
	request.Costs, request.Descriptors = maps.Clone(request.Costs), slices.Clone(request.Descriptors)
	for i, descriptor := range request.Descriptors {
		request.Descriptors[i] = maps.Clone(descriptor)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call)
	return len(f.calls) - 1
}

func (f *Fake) decide(ctx context.Context, request quorate.Request) (quorate.Decision, error) {
	if err := ctx.Err(); err != nil {
		return quorate.Decision{}, &quorate.UnavailableError{Err: err}
	}
	if f.Decide == nil {
		return quorate.Decision{Admitted: true, Granted: max(hits(request), 0)}, nil
	}
	return f.Decide(request)
}

// settle follows the rules of [quorate.Reservation.Settle].
func settle(estimate quorate.Request, used quorate.Usage) quorate.Settlement {
	isUnused := used.Hits == nil && len(used.Costs) == 0
	usedHits := hits(estimate)
	if used.Hits != nil {
		usedHits = *used.Hits
	} else if isUnused && len(estimate.Costs) == 0 {
		usedHits = 0
	}
	settlement := replace(hits(estimate), usedHits)
	settlement.Costs = map[string]quorate.Settlement{}
	for unit, reserved := range estimate.Costs {
		if isUnused {
			settlement.Costs[unit] = replace(reserved, 0)
		} else {
			settlement.Costs[unit] = replace(reserved, reserved)
		}
	}
	for unit, cost := range used.Costs {
		settlement.Costs[unit] = replace(estimate.Costs[unit], cost)
	}
	return settlement
}

func replace(reserved, used int64) quorate.Settlement {
	return quorate.Settlement{Charged: used, Refunded: max(reserved-used, 0)}
}

func hits(request quorate.Request) int64 {
	if request.NoHits {
		return 0
	}
	return cmp.Or(request.Hits, 1)
}

// Quota returns a function for Fake.Decide that admits limit hits for each combination of Domain,
// ClientID and Descriptors. It then denies them with a RetryAfter of one minute, but never resets.
// It ignores costs and settlements.
func Quota(limit int64) func(quorate.Request) (quorate.Decision, error) {
	var mu sync.Mutex
	used := map[string]int64{}
	return func(request quorate.Request) (quorate.Decision, error) {
		mu.Lock()
		defer mu.Unlock()
		key := fmt.Sprintf("%q %q %q", cmp.Or(request.Domain, "default"), request.ClientID, request.Descriptors)
		decision := quorate.Decision{DeniedBy: "test/fake/quota", RetryAfter: time.Minute, RetryAfterMs: time.Minute.Milliseconds()}
		if total := used[key] + hits(request); total <= limit {
			used[key] = max(total, 0)
			decision = quorate.Decision{Admitted: true, Granted: max(hits(request), 0)}
		}
		return decision.WithLimits(quorate.Limit{Policy: "test/fake", Name: "quota", Limit: limit, Remaining: limit - used[key]}), nil
	}
}
