package quorate

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	resolveEvery         = 5 * time.Second
	resolveInOutageEvery = time.Second
	resolveTimeout       = 5 * time.Second
	addressesMax         = 256 // of one name
)

// resolveIfOlder resolves the names in the background, unless it has done so within age. It needs ns.mu.
func (ns *nodes) resolveIfOlder(age time.Duration, now time.Time) {
	if now.Sub(ns.resolvedAt) < age {
		return
	}
	ns.resolvedAt = now
	var lookups sync.WaitGroup
	for _, e := range ns.endpoints {
		lookups.Go(func() { ns.update(e, e.resolve()) })
	}
	go func() {
		lookups.Wait()
		ns.noteResolved()
	}()
}

// resolve returns the addresses of the endpoint's name, or none if it does not resolve.
func (e *endpoint) resolve() (addresses []string) {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	// One family is enough: the addresses of the other lead to the same nodes.
	ips, err := e.lookUp(ctx, "ip4", e.url.Hostname())
	if err != nil {
		ips, _ = e.lookUp(ctx, "ip6", e.url.Hostname())
	}
	for _, ip := range ips[:min(len(ips), addressesMax)] {
		addresses = append(addresses, net.JoinHostPort(ip.String(), e.url.Port()))
	}
	return addresses
}

// update makes these addresses the nodes of an endpoint. Without any, the nodes are unchanged.
func (ns *nodes) update(e *endpoint, addresses []string) {
	if len(addresses) == 0 {
		return
	}
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.all = slices.DeleteFunc(ns.all, func(n *node) bool {
		return n.endpoint == e && !slices.Contains(addresses, n.address)
	})
	for _, address := range addresses {
		if !slices.ContainsFunc(ns.all, func(n *node) bool { return n.endpoint == e && n.address == address }) {
			ns.all = append(ns.all, &node{endpoint: e, address: address})
		}
	}
	if ns.leader != nil && !slices.Contains(ns.all, ns.leader) {
		ns.forgetLeader()
	}
}
