package quorate

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	overdueAfter    = 500 * time.Millisecond // of silence
	avoidFor        = 5 * time.Second        // after a failure, while other nodes work
	askHealthEvery  = time.Second
	questionTimeout = 4 * time.Second // of a probe, or a request for a node's health

	// The failure of a node that has answered without a decision counts as this much older. Such a
	// node can still fail open, so calls prefer it to dead ones, and try those once a second.
	headStart = time.Second
)

// A node is one address of an endpoint.
type node struct {
	*endpoint
	address string // the host of the endpoint's URL, until its name is resolved
	combiner

	// silentSince is the start of the oldest request since the node's last response, or nil.
	// A request that times out or is canceled leaves it unchanged.
	silentSince atomic.Pointer[time.Time]
	decisions   atomic.Uint64 // how many the client has got from it

	// nodes.mu guards these.
	failedAt       time.Time
	askedHealthAt  time.Time
	isAskingHealth bool
}

func (n *node) expectResponse(now time.Time) {
	if n.silentSince.Load() == nil {
		since := now // Only this copy is allocated.
		n.silentSince.CompareAndSwap(nil, &since)
	}
}

func (n *node) endSilence() { n.silentSince.Store(nil) }

// overdueSince returns when the node's silence began, if that has lasted too long.
func (n *node) overdueSince(now time.Time) (since time.Time, isOverdue bool) {
	silentSince := n.silentSince.Load()
	if silentSince == nil || now.Sub(*silentSince) < overdueAfter {
		return time.Time{}, false
	}
	return *silentSince, true
}

func (n *node) isOverdue(now time.Time) bool {
	_, isOverdue := n.overdueSince(now)
	return isOverdue
}

// isHealthy needs nodes.mu.
func (n *node) isHealthy(now time.Time) bool {
	return !n.isOverdue(now) && now.Sub(n.failedAt) >= avoidFor
}

// askHealth gives an overdue node the chance to end its silence, which any response does.
func (n *node) askHealth() error {
	ctx, cancel := context.WithTimeout(context.Background(), questionTimeout)
	defer cancel()
	_, err := n.roundTrip(ctx, outgoing{path: "/health", lane: waitLane})
	return err
}
