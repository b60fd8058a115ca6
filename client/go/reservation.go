package quorate

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// ReserveOptions are the optional settings of a reservation.
type ReserveOptions struct {
	TTL   time.Duration // how long it outlasts a crash of this process: 1 s to 24 h, by default a minute
	Slots int64         // of each concurrency limit; 0 means 1
	Wait  time.Duration // how long to wait for quota in addition to Config.Timeout
}

// A Reservation is an estimate that stays charged until it is settled. Goroutines may share it.
type Reservation struct {
	Decision Decision // the state of the limits after the reservation
	settle   func() (Settlement, error)
	warnings *warnings // nil for that of a fake

	mu        sync.Mutex
	used      Usage
	isSettled bool
}

// Usage is what was counted in a [Reservation].
type Usage struct {
	Hits  *int64           `json:"hits,omitempty"` // nil if Add was never called
	Costs map[string]int64 `json:"costs,omitempty"`

	_ struct{} // Literals must name their fields, so that more can be added.
}

// A Settlement says what became of the reserved hits, and in Costs of each unit.
type Settlement struct {
	Charged, Refunded, Overdrawn int64 // Overdrawn is what was charged beyond a limit
	Costs                        map[string]Settlement
	UnusedCosts                  []string // the units that no limit has
}

// Reserve charges an estimate, or returns a [*DeniedError]. The client renews the reservation until
// it is settled, even after ctx has ended, so always defer [Reservation.Settle].
func (c *Client) Reserve(ctx context.Context, estimate Request, options ReserveOptions) (*Reservation, error) {
	start := time.Now()
	options.TTL = cmp.Or(options.TTL, time.Minute)
	decision, err := c.reserve(ctx, &estimate, options)
	decision, err = c.conclude(ctx, OperationReserve, estimate.domain(), start, decision, err)
	if err != nil {
		return nil, err
	}
	if !decision.Admitted {
		return nil, &DeniedError{Decision: decision}
	}
	if decision.hold.ID == "" { // Nobody has decided, so there is nothing to renew or settle.
		return NewReservation(decision, func(Usage) (Settlement, error) { return Settlement{}, nil }), nil
	}

	upkeep := newUpkeep(c, &estimate, options.TTL)
	renewing, stopRenewing := context.WithCancel(c.open)
	go upkeep.renew(renewing, decision.hold)
	resemblesCheck := len(estimate.Costs) == 0 && (options.Wait > 0 || estimate.hits(1) == 1)
	reservation := NewReservation(decision, func(used Usage) (Settlement, error) {
		stopRenewing()
		if resemblesCheck && used.Hits == nil && len(used.Costs) == 0 && decision.limitsHits() {
			c.warnings.warnOnce(refundedTurn, "")
		}
		return upkeep.settle(decision.hold, upkeep.complete(used))
	})
	reservation.warnings = c.warnings
	return reservation, nil
}

func (c *Client) reserve(ctx context.Context, estimate *Request, options ReserveOptions) (Decision, error) {
	if c.open.Err() != nil {
		return Decision{}, ErrClosed
	}
	if err := c.begin(); err != nil {
		return Decision{}, err
	}
	defer c.end()
	estimate.ExactlyOnce = true
	body, err := estimate.encode(1, otherBytesMax)
	if err != nil {
		return Decision{}, err
	}
	fields := body[len("{"):]
	request := call{
		operation: OperationReserve, domain: estimate.domain(), repeatable: true, nonce: new(callNonce),
		wait: c.waitWithin(ctx, options.Wait),
		withWait: func(left time.Duration) (string, []byte) {
			if options.Wait > 0 {
				left = max(left, waitMin)
			}
			return holdsPath, fmt.Appendf(nil, `{"wait":%q,"ttl":%q,"slots":%d,%s`,
				duration(left), duration(options.TTL), cmp.Or(options.Slots, 1), fields)
		},
	}
	answer, err := c.decideInRounds(ctx, request)
	if err != nil {
		// A caller with its own ID can still get the reservation by repeating the call.
		if failure := asUnavailable(err); failure != nil && failure.MayHaveHappened && estimate.ID == "" {
			newUpkeep(c, estimate, options.TTL).refundLost(request)
		}
		return Decision{}, err
	}
	return c.readDecision(answer, estimate.hits(1))
}

// NewReservation returns a reservation whose first Settle calls settle with what was counted.
// It is meant for fakes of a [Limiter].
func NewReservation(decision Decision, settle func(Usage) (Settlement, error)) *Reservation {
	r := &Reservation{Decision: decision}
	r.settle = sync.OnceValues(func() (Settlement, error) {
		r.mu.Lock()
		r.isSettled = true
		used := r.used
		r.mu.Unlock()
		return settle(used)
	})
	return r
}

// Add counts hits that were used. They may exceed the reserved ones.
func (r *Reservation) Add(hits int64) {
	r.count("hits", func(used *Usage) {
		if used.Hits == nil {
			used.Hits = new(int64)
		}
		*used.Hits += hits
	})
}

// AddCost counts a cost that was used.
func (r *Reservation) AddCost(unit string, cost int64) {
	r.count(unit, func(used *Usage) {
		if used.Costs == nil {
			used.Costs = map[string]int64{}
		}
		used.Costs[unit] += cost
	})
}

// count changes the usage, or warns if it is too late for that.
func (r *Reservation) count(unit string, change func(*Usage)) {
	r.mu.Lock()
	isSettled := r.isSettled
	if !isSettled {
		change(&r.used)
	}
	r.mu.Unlock()
	if isSettled && r.warnings != nil {
		r.warnings.warn(lateCount, slog.String("unit", unit))
	}
}

// Settle charges what was counted instead of the estimate. If nothing was counted, it refunds the
// costs, or the hits if there are no costs. Otherwise what was not counted stays charged. It takes
// no context, because canceled work must be settled too. After an [*UnavailableError] the client
// continues in the background. Further calls return the first result.
//
// A deferred call discards the result, so the client also logs a warning if the settlement is
// refused, has a unit that no limit has, or lacks a unit that was reserved.
func (r *Reservation) Settle() (Settlement, error) { return r.settle() }
