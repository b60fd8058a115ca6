package quorate

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	resolveEvery = 5 * time.Second
	avoidFor     = 5 * time.Second // after a failure, while other nodes work
	addressesMax = 256             // of one name
)

// A node is one address of an endpoint.
type node struct {
	*endpoint
	address string // the host of the endpoint's URL, until its name is resolved
	combiner
	failedAt time.Time // guarded by nodes.mu
}

// nodes chooses the node for each attempt.
type nodes struct {
	endpoints    []*endpoint
	preferLeader bool

	mu         sync.Mutex
	all        []*node // never empty
	leader     *node   // nil if it is unknown or not preferred
	turn       int
	resolvedAt time.Time
}

func newNodes(config Config) (*nodes, error) {
	if len(config.URLs) == 0 {
		return nil, invalid("URLs: is empty; give the URL of at least one node")
	}
	// Clients that start together should not all begin with the same node.
	ns := &nodes{preferLeader: !config.DisableLeaderPreference, turn: rand.IntN(addressesMax)}
	for _, url := range config.URLs {
		e, err := newEndpoint(url, config)
		if err != nil {
			return nil, err
		}
		ns.endpoints, ns.all = append(ns.endpoints, e), append(ns.all, &node{endpoint: e, address: e.url.Host})
	}
	return ns, nil
}

// pick returns the leader, or else the next node that is not avoided, or else the one whose
// failure is the oldest. It also returns the number of nodes.
func (ns *nodes) pick(now time.Time) (*node, int) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if now.Sub(ns.resolvedAt) >= resolveEvery {
		ns.resolvedAt = now
		for _, e := range ns.endpoints {
			go ns.resolve(e)
		}
	}
	if slices.Contains(ns.all, ns.leader) {
		return ns.leader, len(ns.all)
	}
	for range ns.all {
		ns.turn = (ns.turn + 1) % len(ns.all)
		if n := ns.all[ns.turn]; now.Sub(n.failedAt) >= avoidFor {
			return n, len(ns.all)
		}
	}
	return slices.MinFunc(ns.all, func(a, b *node) int { return a.failedAt.Compare(b.failedAt) }), len(ns.all)
}

// observe records the result of an attempt.
func (ns *nodes) observe(n *node, a *answer, err error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	n.failedAt = time.Time{}
	if err != nil {
		n.failedAt = time.Now()
	}
	if ns.leader == n && (err != nil || a.role == "follower") {
		ns.leader = nil
	} else if err == nil && a.role == "leader" && ns.preferLeader {
		ns.leader = n
	}
}

// resolve updates the nodes of an endpoint. They are unchanged if its name does not resolve.
func (ns *nodes) resolve(e *endpoint) {
	ctx, cancel := context.WithTimeout(context.Background(), resolveEvery)
	defer cancel()
	// One family is enough: the addresses of the other lead to the same nodes.
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip4", e.url.Hostname())
	if err != nil {
		ips, _ = net.DefaultResolver.LookupIP(ctx, "ip6", e.url.Hostname())
	}
	var addresses []string
	for _, ip := range ips[:min(len(ips), addressesMax)] {
		addresses = append(addresses, net.JoinHostPort(ip.String(), e.url.Port()))
	}
	ns.update(e, addresses)
}

func (ns *nodes) update(e *endpoint, addresses []string) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.all = slices.DeleteFunc(ns.all, func(n *node) bool {
		return n.endpoint == e && len(addresses) > 0 && !slices.Contains(addresses, n.address)
	})
	for _, address := range addresses {
		if !slices.ContainsFunc(ns.all, func(n *node) bool { return n.endpoint == e && n.address == address }) {
			ns.all = append(ns.all, &node{endpoint: e, address: address})
		}
	}
}
