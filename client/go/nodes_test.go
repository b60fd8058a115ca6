package quorate

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestFrozenLeaderIsLeftAlsoIfItsCallersCancel(t *testing.T) {
	frozen, healthy := startFakeNode(t), startFakeNode(t)
	c := newClient(t, Config{}, frozen.url, healthy.url)
	c.nodes.leader = c.nodes.all[0]
	ctx, cancel := context.WithCancel(context.Background())
	canceled := startCheck(ctx, c, "a")
	expectPath(t, frozen, checkPath)
	time.AfterFunc(fairTime, cancel)
	wantUnavailable(t, receive(t, canceled), context.Canceled, true)
	next := startCheck(context.Background(), c, "b")
	expectPath(t, healthy, checkPath).admit()
	wantNoError(t, next)
}

// namedNodes returns nodes with these addresses, which nothing contacts or resolves.
func namedNodes(t *testing.T, addresses ...string) *nodes {
	ns := newClient(t, Config{}, "https://quorate.test:1").nodes
	ns.resolvedAt = time.Now().Add(time.Hour)
	ns.update(ns.endpoints[0], addresses)
	return ns
}

func wantBest(t *testing.T, ns *nodes, now time.Time, want ...string) {
	t.Helper()
	var got []string
	for range want {
		got = append(got, ns.best(now, true).address)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAddressesOfANameAreNodesThatKeepTheirState(t *testing.T) {
	ns, now := namedNodes(t, "a", "b", "c"), time.Now()
	e := ns.endpoints[0]
	wantBest(t, ns, now, "a", "b", "c")
	ns.failed(ns.all[0], now)
	leader := ns.all[1]
	ns.succeeded(leader, "leader")
	ns.update(e, []string{"c", "b", "a"})
	wantBest(t, ns, now, "b", "b", "b")
	ns.update(e, []string{"a", "c", "d"})
	ns.succeeded(leader, "leader") // A late answer does not bring it back.
	wantBest(t, ns, now, "c", "c", "d", "d")
	ns.update(e, []string{"e"})
	ns.update(e, nil)
	wantBest(t, ns, now, "e", "e")
	if e.tls.ServerName != "quorate.test" {
		t.Errorf("certificates are verified for %q", e.tls.ServerName)
	}
}

func TestNameWithOneAddressIsFollowedWhenItMoves(t *testing.T) {
	former := startFakeNode(t)
	port := strings.TrimPrefix(former.url, "http://127.0.0.1")
	listener, err := net.Listen("tcp", "127.0.0.2"+port)
	if err != nil {
		t.Fatal(err)
	}
	current := serveFakeNode(t, listener)
	c := newClient(t, Config{}, "http://localhost"+port)
	var lastByte atomic.Uint32
	c.nodes.endpoints[0].lookUp = func(context.Context, string, string) ([]net.IP, error) {
		return []net.IP{net.IPv4(127, 0, 0, byte(lastByte.Load()))}, nil
	}

	// The former node goes on answering, so only the name can make the client leave it.
	for i, want := range []*fakeNode{former, current} {
		lastByte.Store(uint32(i + 1))
		await(t, "a check reaches "+want.url, func() bool {
			c.nodes.mu.Lock()
			c.nodes.resolvedAt = time.Now().Add(-resolveEvery)
			c.nodes.mu.Unlock()
			check := startCheck(context.Background(), c, "a")
			defer wantNoError(t, check)
			select {
			case request := <-former.requests:
				request.admit()
				return want == former
			case request := <-current.requests:
				request.admit()
				return want == current
			}
		})
	}
}

func TestHealthyNodesComeBeforeFailedAndThenOverdueOnes(t *testing.T) {
	ns := namedNodes(t, "a", "b", "c", "d")
	a, b, c, d := ns.all[0], ns.all[1], ns.all[2], ns.all[3]
	ns.succeeded(a, "leader")
	makeOverdue(a, time.Hour)
	now := time.Now()
	ns.failed(b, now)
	ns.failed(c, now.Add(-time.Second))
	wantBest(t, ns, now, "d", "d")
	makeOverdue(d, time.Minute)
	wantBest(t, ns, now, "c", "c")
	makeOverdue(b, 2*time.Minute)
	makeOverdue(c, 3*time.Minute)
	wantBest(t, ns, now, "d", "d")
}

func TestOverdueLeaderIsSkippedUntilItAnswers(t *testing.T) {
	frozen, healthy := startFakeNode(t), startFakeNode(t)
	c := newClient(t, Config{}, frozen.url, healthy.url)
	leader := c.nodes.all[0]
	c.nodes.leader = leader
	ctx, cancel := context.WithCancel(context.Background())
	canceled := startCheck(ctx, c, "a")
	expectPath(t, frozen, checkPath)
	cancel()
	receive(t, canceled)
	await(t, "the leader is overdue", func() bool { return leader.isOverdue(time.Now()) })

	for range 3 {
		next := startCheck(context.Background(), c, "b")
		expectPath(t, healthy, checkPath).admit()
		wantNoError(t, next)
	}
	receive(t, frozen.probes).reply(404, "any response will do")
	await(t, "it is no longer overdue", func() bool { return !leader.isOverdue(time.Now()) })
}

func TestRefusedConnectionAndLongPollDoNotMakeANodeOverdue(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, closedURL(t), fake.url)
	closed, polled := c.nodes.all[0], c.nodes.all[1]
	makeOverdue(closed, 0)
	closed.askHealth()
	c.nodes.leader = polled
	ctx := t.Context()
	go c.readEvents(ctx, "shop", "", eventsWait)
	receive(t, fake.requests)
	if later := time.Now().Add(time.Hour); closed.isOverdue(later) || polled.isOverdue(later) {
		t.Error("a node is overdue")
	}
}
