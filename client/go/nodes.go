package quorate

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// nodes chooses the node for each attempt.
type nodes struct {
	endpoints     []*endpoint
	firstResolved chan struct{} // closed when all names have been looked up once
	noteResolved  func()

	mu         sync.Mutex
	all        []*node // never empty
	leader     *node   // one of all; nil if it is unknown
	turn       int
	probeTurn  int
	resolvedAt time.Time
	searchedAt time.Time // when the last search for the leader ended
}

// A choice is the node for an attempt.
type choice struct {
	node         *node
	nodeCount    int
	foundOverdue bool // this node or another is overdue
}

func newNodes(config Config, credentials *credentials, tracing *tracing) (*nodes, error) {
	if len(config.URLs) == 0 {
		return nil, invalid("URLs: is empty; give the URL of at least one node")
	}
	// Clients that start together should not all begin with the same node.
	turn := rand.IntN(addressesMax)
	ns := &nodes{firstResolved: make(chan struct{}), turn: turn, probeTurn: turn}
	ns.noteResolved = sync.OnceFunc(func() { close(ns.firstResolved) })
	for _, url := range config.URLs {
		e, err := newEndpoint(url, config, credentials, tracing)
		if err != nil {
			return nil, err
		}
		ns.endpoints = append(ns.endpoints, e)
		ns.all = append(ns.all, &node{endpoint: e, address: e.url.Host})
	}
	return ns, nil
}

// choose returns the best node, and asks the overdue ones that it skips whether they are back.
func (ns *nodes) choose(now time.Time, preferLeader bool) choice {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.resolveIfOlder(resolveEvery, now)
	c := choice{node: ns.best(now, preferLeader), nodeCount: len(ns.all)}
	for _, n := range ns.all {
		if n.isOverdue(now) {
			c.foundOverdue = true
			if n != c.node {
				ns.askHealthIfDue(n, now)
			}
		}
	}
	return c
}

// best returns the leader, or else the next healthy node, or else the least bad one. It needs ns.mu.
func (ns *nodes) best(now time.Time, preferLeader bool) *node {
	if ns.leader != nil && ns.leader.isOverdue(now) {
		ns.forgetLeader()
	}
	if ns.leader != nil && preferLeader {
		return ns.leader
	}
	for range ns.all {
		ns.turn = (ns.turn + 1) % len(ns.all)
		if n := ns.all[ns.turn]; n.isHealthy(now) {
			return n
		}
	}
	return slices.MinFunc(ns.all, func(a, b *node) int { return compareUnhealthy(a, b, now) })
}

// compareUnhealthy puts failed nodes first, by the oldest failure, and then overdue ones, by the shortest silence.
func compareUnhealthy(a, b *node, now time.Time) int {
	aSince, isAOverdue := a.overdueSince(now)
	bSince, isBOverdue := b.overdueSince(now)
	switch {
	case isAOverdue && isBOverdue:
		return bSince.Compare(aSince)
	case isAOverdue:
		return 1
	case isBOverdue:
		return -1
	}
	return a.failedAt.Compare(b.failedAt)
}

// askHealthIfDue needs ns.mu.
func (ns *nodes) askHealthIfDue(n *node, now time.Time) {
	if n.isAskingHealth || now.Sub(n.askedHealthAt) < askHealthEvery {
		return
	}
	n.isAskingHealth, n.askedHealthAt = true, now
	go func() {
		if err := n.askHealth(); err != nil {
			ns.failed(n, time.Now())
		}
		ns.mu.Lock()
		defer ns.mu.Unlock()
		n.isAskingHealth = false
	}()
}

// nextToProbe lets all nodes take turns, whatever their state.
func (ns *nodes) nextToProbe(now time.Time) *node {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.resolveIfOlder(resolveInOutageEvery, now)
	ns.probeTurn = (ns.probeTurn + 1) % len(ns.all)
	return ns.all[ns.probeTurn]
}

func (ns *nodes) succeeded(n *node, role string) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	n.failedAt = time.Time{}
	switch {
	case role == "follower" && ns.leader == n:
		ns.forgetLeader()
	case role == "leader" && ns.leader != n && slices.Contains(ns.all, n):
		ns.leader = n
	}
}

func (ns *nodes) failed(n *node, now time.Time) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	n.failedAt = now
	if ns.leader == n {
		ns.forgetLeader()
	}
}

func (ns *nodes) hasHealthy(now time.Time) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return slices.ContainsFunc(ns.all, func(n *node) bool { return n.isHealthy(now) })
}

// areAllIn reports whether the address of every node is that of one of these.
func (ns *nodes) areAllIn(these []*node) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for _, n := range ns.all {
		if !slices.ContainsFunc(these, func(other *node) bool { return other.address == n.address }) {
			return false
		}
	}
	return true
}
