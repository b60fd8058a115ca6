package quorate

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"
)

const (
	holdsPath     = "/v1/holds"
	renewPauseMin = 200 * time.Millisecond
	// settleGrace is how long after its end a reservation can still be settled.
	settleGrace = time.Minute
	// insistingMax bounds the settlements and refunds that are repeated in the background.
	insistingMax = 10_000
)

// A hold is a reservation on the nodes.
type hold struct {
	ID               string
	ExpiresInSeconds float64 // from when the request was sent
	sentAt           time.Time
}

// An upkeep renews and settles one reservation. Its requests carry nothing from the caller's context.
type upkeep struct {
	client *Client
	ttl    time.Duration
	units  []string // of the reserved costs
}

func newUpkeep(client *Client, estimate *Request, ttl time.Duration) *upkeep {
	return &upkeep{client: client, ttl: ttl, units: slices.Sorted(maps.Keys(estimate.Costs))}
}

// renew keeps a hold alive until ctx ends.
func (u *upkeep) renew(ctx context.Context, h hold) {
	sent := h.sentAt
	renewal := call{path: holdsPath + "/" + h.ID + "/renew", body: []byte(`{"ttl":"` + duration(u.ttl) + `"}`), lane: upkeepLane}
	for {
		left := time.Duration(h.ExpiresInSeconds*float64(time.Second)) - time.Since(sent)
		if !sleep(ctx, max(left/3, renewPauseMin)) {
			return
		}
		// A node that hangs must leave time for another one before the reservation expires.
		renewal.timeout = max(left, time.Second) / 3
		now := time.Now()
		err := u.client.fetch(ctx, renewal, &h)
		if err == nil {
			sent = now
		} else if asRefused(err) != nil && ctx.Err() == nil {
			u.client.warnings.warn(refusedRenewal, slog.Any("error", err))
			return
		}
	}
}

// complete returns the body of the settlement. What that does not name stays charged as reserved.
func (u *upkeep) complete(used Usage) Usage {
	if used.Hits == nil && len(used.Costs) == 0 {
		if len(u.units) > 0 { // With costs, the hits stand for the request itself.
			return Usage{Costs: u.noCosts()}
		}
		return Usage{Hits: new(int64)}
	}
	var uncounted []string
	for _, unit := range u.units {
		if _, isCounted := used.Costs[unit]; !isCounted {
			uncounted = append(uncounted, unit)
		}
	}
	if len(uncounted) > 0 {
		u.client.warnings.warn(uncountedCosts, slog.Any("units", uncounted))
	}
	return used
}

func (u *upkeep) noCosts() map[string]int64 {
	costs := map[string]int64{}
	for _, unit := range u.units {
		costs[unit] = 0
	}
	return costs
}

// settle charges used instead of the estimate. If no node answers, it continues in the background.
func (u *upkeep) settle(h hold, used Usage) (Settlement, error) {
	u.client.inFlight.Add(1) // Unlike other calls, a settlement may begin during Shutdown.
	defer u.client.end()
	body, _ := json.Marshal(used) // It cannot fail for numbers.
	request := call{path: holdsPath + "/" + h.ID + "/settle", body: body, repeatable: true, lane: upkeepLane}
	a, err := u.client.do(context.Background(), request)
	if err != nil {
		u.insist(request, func(a *answer) { _, _ = u.readSettlement(a, used) })
		return Settlement{}, err
	}
	return u.readSettlement(a, used)
}

// readSettlement also logs what is wrong, because nobody may read the result.
func (u *upkeep) readSettlement(a *answer, used Usage) (Settlement, error) {
	if a.Status != http.StatusOK {
		err := u.client.withCode(a.refusal(), a.code())
		u.client.warnings.warn(refusedSettlement, slog.Any("error", err), slog.Any("units", slices.Sorted(maps.Keys(used.Costs))))
		return Settlement{}, err
	}
	var settlement Settlement
	if json.Unmarshal(a.raw, &settlement) != nil {
		u.client.warnings.warn(lostSettlement, slog.Any("error", errUnreadable))
		return Settlement{}, &UnavailableError{MayHaveHappened: true, Err: errUnreadable}
	}
	if len(settlement.UnusedCosts) > 0 {
		u.client.warnings.warn(unusedCosts, slog.Any("units", settlement.UnusedCosts))
	}
	return settlement, nil
}

// refundLost undoes a request for a reservation whose answer was lost. A repetition returns its hold.
func (u *upkeep) refundLost(request call) {
	request.operation = "" // No caller waits for it any more.
	request.wait = 0       // Waiting would take quota and a connection from callers that still want them.
	request.nonce.isForRefund = true
	u.insist(request, func(a *answer) {
		if a.Body.Hold.ID != "" {
			_, _ = u.settle(a.Body.Hold, Usage{Hits: new(int64), Costs: u.noCosts()})
		}
	})
}

// insist repeats a call in the background for as long as the reservation can be settled, and passes on its answer.
func (u *upkeep) insist(request call, then func(*answer)) {
	c := u.client
	if c.insisting.Add(1) > insistingMax {
		c.insisting.Add(-1)
		c.warnings.warn(lostSettlement, slog.Any("error", errors.New("too many settlements are waiting for the nodes")))
		return
	}
	c.inFlight.Add(1)
	go func() {
		defer c.end()
		defer c.insisting.Add(-1)
		ctx, cancel := context.WithTimeout(c.open, u.ttl+settleGrace)
		defer cancel()
		for ctx.Err() == nil {
			if a, err := c.do(ctx, request); err == nil {
				then(a)
				return
			}
		}
		c.warnings.warn(lostSettlement, slog.Any("error", ctx.Err()))
	}()
}
