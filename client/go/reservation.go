package quorate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"
)

// insistingMax bounds the settlements and refunds that are repeated in the background.
const insistingMax = 10_000

// ReserveOptions are the optional settings of a reservation.
type ReserveOptions struct {
	TTL   time.Duration // how long it outlasts a crash of this process: 1 s to 24 h, by default a minute
	Slots int64         // of each concurrency limit; 0 means 1
	Wait  time.Duration // how long to wait for quota in addition to Config.Timeout, at most a minute
}

// A Reservation is an estimate that stays charged until it is settled. Goroutines may share it.
type Reservation struct {
	Decision Decision // the state of the limits after the reservation
	settle   func() (Settlement, error)
	mu       sync.Mutex
	used     usage
}

// A Settlement says what became of the reserved hits, and in Costs of each unit.
type Settlement struct {
	Charged, Refunded, Overdrawn int64 // Overdrawn is what was charged beyond a limit
	Costs                        map[string]Settlement
	UnusedCosts                  []string // the units that no limit has
}

// usage is the body of a settlement. What it does not name stays charged as reserved.
type usage struct {
	Hits  *int64           `json:"hits,omitempty"`
	Costs map[string]int64 `json:"costs,omitempty"`
}

// A hold is a reservation on the nodes.
type hold struct {
	ID               string
	ExpiresInSeconds float64 // from when the request was sent
}

// Reserve charges an estimate, or returns a [*DeniedError]. The client renews the reservation until
// it is settled, even after ctx has ended, so always defer [Reservation.Settle].
func (c *Client) Reserve(ctx context.Context, estimate Request, options ReserveOptions) (*Reservation, error) {
	ttl, slots, start := cmp.Or(options.TTL, time.Minute), cmp.Or(options.Slots, 1), time.Now()
	estimate.ExactlyOnce = true
	body, err := estimate.encode(1, otherBytesMax)
	if err != nil {
		return nil, err
	}
	nothing := usage{new(int64), map[string]int64{}} // With costs, the hits stand for the request itself.
	for unit := range estimate.Costs {
		nothing.Hits, nothing.Costs[unit] = nil, 0
	}
	if deadline, ok := ctx.Deadline(); ok { // The denial must arrive in time, or OnUnavailable would apply.
		options.Wait = min(options.Wait, time.Until(deadline)-min(time.Until(deadline)/4, c.config.Timeout))
	}
	reserve := call{repeatable: true, wait: max(options.Wait, 0), withWait: func(left time.Duration) (string, []byte) {
		return "/v1/holds", fmt.Appendf(nil, `{"wait":%q,"ttl":%q,"slots":%d,%s`, duration(left), duration(ttl), slots, body[1:])
	}}
	answer, err := c.do(ctx, reserve)
	// A repetition returns the hold whose answer was lost. A caller with its own ID can still use that.
	if failure, ok := err.(*UnavailableError); ok && failure.MayHaveHappened && estimate.ID == "" {
		go c.insist(reserve, ttl, func(h hold) { _, _ = c.settle(h, ttl, usage{new(int64), nothing.Costs}) })
	}
	decision, err := c.orOnUnavailable(c.readDecision(answer, err, estimate.hits(1)))
	if err != nil {
		return nil, err
	} else if !decision.Admitted {
		return nil, &DeniedError{decision}
	}
	r := &Reservation{Decision: decision, used: usage{Costs: map[string]int64{}}}
	renewing, stopRenewing := context.WithCancel(c.open)
	go c.renew(renewing, decision.hold, ttl, start)
	r.settle = sync.OnceValues(func() (Settlement, error) {
		stopRenewing()
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.used.Hits == nil && len(r.used.Costs) == 0 {
			return c.settle(decision.hold, ttl, nothing)
		}
		return c.settle(decision.hold, ttl, r.used)
	})
	return r, nil
}

// Add counts hits that were used. They may exceed the reserved ones.
func (r *Reservation) Add(hits int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used.Hits = cmp.Or(r.used.Hits, new(int64))
	*r.used.Hits += hits
}

// AddCost counts a cost that was used.
func (r *Reservation) AddCost(unit string, cost int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used.Costs[unit] += cost
}

// Settle charges what was counted instead of the estimate. If nothing was counted, it refunds the
// costs, or the hits if there are no costs. Otherwise what was not counted stays charged. It takes
// no context, because canceled work must be settled too. After an [*UnavailableError] the client
// continues in the background. Further calls return the first result.
func (r *Reservation) Settle() (Settlement, error) { return r.settle() }

// settle does nothing for the zero hold, which a denied or undecided request has.
func (c *Client) settle(h hold, ttl time.Duration, used usage) (settlement Settlement, err error) {
	if h.ID == "" {
		return Settlement{}, nil
	}
	body, _ := json.Marshal(used) // It cannot fail for numbers.
	settle := call{path: "/v1/holds/" + h.ID + "/settle", body: body, repeatable: true, lane: upkeepLane}
	err = c.fetch(context.Background(), settle, &settlement)
	if _, ok := err.(*UnavailableError); ok {
		go c.insist(settle, ttl, func(hold) {})
	}
	return settlement, err
}

// insist repeats a call for as long as a reservation can be settled, and passes on its hold.
func (c *Client) insist(call call, ttl time.Duration, then func(hold)) {
	ctx, cancel := context.WithTimeout(c.open, ttl+time.Minute)
	defer cancel()
	defer c.insisting.Add(-1)
	for hasRoom := c.insisting.Add(1) <= insistingMax; hasRoom && ctx.Err() == nil; {
		if answer, err := c.do(ctx, call); err == nil {
			then(answer.Body.Hold)
			return
		}
	}
	c.warn("quorate: a reservation was not settled, so its estimate may stay charged", ctx.Err())
}

func (c *Client) renew(ctx context.Context, h hold, ttl time.Duration, sent time.Time) {
	renew := call{path: "/v1/holds/" + h.ID + "/renew", body: []byte(`{"ttl":"` + duration(ttl) + `"}`), lane: upkeepLane}
	for h.ID != "" && ctx.Err() == nil {
		left := time.Duration(h.ExpiresInSeconds*float64(time.Second)) - time.Since(sent)
		sleep(ctx, max(left/3, 200*time.Millisecond))
		// A node that hangs must leave time for another one before the reservation expires.
		now := time.Now()
		renew.timeout = max(left, time.Second) / 3
		if err := c.fetch(ctx, renew, &h); err == nil {
			sent = now
		} else if asRefused(err) != nil && ctx.Err() == nil {
			c.warn("quorate: a reservation was not renewed, and has ended", err)
			return
		}
	}
}
