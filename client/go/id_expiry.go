package quorate

import "time"

// Nodes remember the id of a check or report for a minute, so a later repetition could be charged again.
const idKept = 55 * time.Second

// An idExpiry says until when a request may be sent. The nil one never passes.
type idExpiry struct {
	monotonic time.Time
	// The monotonic clock stops while the machine is suspended, and the wall clock can be set back.
	wall     time.Time
	wallTime func() time.Time
}

func wallTime() time.Time { return time.Now().Round(0) }

func newIDExpiry(now time.Time, wallTime func() time.Time) *idExpiry {
	return &idExpiry{monotonic: now.Add(idKept), wall: wallTime().Add(idKept), wallTime: wallTime}
}

func (e *idExpiry) hasPassed() bool {
	return e != nil && (time.Now().After(e.monotonic) || e.wallTime().After(e.wall))
}

// wasSuspended reports whether an expiry has passed only because the machine was suspended.
func (e *idExpiry) wasSuspended() bool { return time.Now().Before(e.monotonic) }
