package quorate

import (
	"context"
	"slices"
	"time"
)

// searchEvery is how long the result of a search for the leader holds, unless that node fails or
// says that it follows.
const searchEvery = 5 * time.Second

// findLeader probes the healthy nodes until one answers as the leader, because only calls that wait
// at the same node are served in order. Each has patience, and the search ends with ctx.
func (ns *nodes) findLeader(ctx context.Context, domain string, patience time.Duration) {
	ns.awaitAddresses(ctx, patience)
	candidates := ns.leaderCandidates(time.Now())
	if len(candidates) < 2 {
		return
	}
	request := Request{Domain: domain, Descriptors: []Descriptor{{"quorate-probe": "1"}}, NoHits: true}
	body, _ := request.encode(0, 2*checkBytesMax) // The domain was encoded before.
	for _, n := range candidates {
		// A probe carries no caller's trace context.
		probing, cancel := context.WithTimeout(context.Background(), patience)
		stop := context.AfterFunc(ctx, cancel)
		a, err := n.exchange(probing, outgoing{path: checkPath, body: body, lane: waitLane, isProbe: true})
		stop()
		cancel()
		if ctx.Err() != nil {
			return
		}
		if err != nil || a.isServerError() {
			ns.failed(n, time.Now())
			continue
		}
		ns.succeeded(n, a.role)
		if a.role == "leader" {
			break
		}
	}
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.searchedAt = time.Now()
}

// awaitAddresses lets a new client learn that a name stands for several nodes.
func (ns *nodes) awaitAddresses(ctx context.Context, patience time.Duration) {
	ns.mu.Lock()
	ns.resolveIfOlder(resolveEvery, time.Now())
	ns.mu.Unlock()
	select {
	case <-ns.firstResolved:
	case <-time.After(patience):
	case <-ctx.Done():
	}
}

// leaderCandidates returns the healthy nodes, beginning with the last known leader, if a search is due.
func (ns *nodes) leaderCandidates(now time.Time) []*node {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if now.Sub(ns.searchedAt) < searchEvery {
		return nil
	}
	healthy := slices.DeleteFunc(slices.Clone(ns.all), func(n *node) bool { return !n.isHealthy(now) })
	if i := slices.Index(healthy, ns.leader); i > 0 {
		healthy[0], healthy[i] = healthy[i], healthy[0]
	}
	return healthy
}

// forgetLeader needs ns.mu.
func (ns *nodes) forgetLeader() {
	ns.leader = nil
	ns.searchedAt = time.Time{}
}
