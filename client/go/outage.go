package quorate

import (
	"context"
	"log/slog"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// An outage finds out when the cluster has stopped deciding, so that a client that fails open does
// not make each request wait for its timeout. It gives an outageState its clock, timer and probes.
type outage struct {
	isEnabled bool            // only a client that fails open suspects anything
	open      context.Context // ends when the client is closed
	nodes     *nodes
	warnings  *warnings
	probeID   string

	// Calls read these without the lock. Only decidedDomain is written without it.
	isSuspected   atomic.Bool
	signal        atomic.Pointer[outageSignal]
	decidedDomain atomic.Pointer[string] // of the last decided call, so the token may use it

	mu     sync.Mutex
	state  outageState
	domain string // of the call that raised the suspicion
}

// An outageSignal has a context that ends when the outage becomes known. After the outage, a new one replaces it.
type outageSignal struct {
	known context.Context
	raise context.CancelFunc
}

func newOutage(open context.Context, config Config, nodes *nodes, warnings *warnings) *outage {
	o := &outage{
		isEnabled: config.OnUnavailable == Allow, open: open, nodes: nodes, warnings: warnings, probeID: randomID(),
		// Time in which this process could not read an answer does not count, or a flood would pass for an outage.
		state: outageState{phase: phaseNormal, knownAfter: knownAfter(config.Timeout), discountsLateness: true},
	}
	o.signal.Store(newOutageSignal())
	return o
}

func newOutageSignal() *outageSignal {
	known, raise := context.WithCancel(context.Background())
	return &outageSignal{known, raise}
}

// watch is called at the start of a check or reservation. The result ends once the outage is known.
func (o *outage) watch() context.Context {
	if o.isSuspected.Load() {
		o.handle(eventCall)
	}
	return o.signal.Load().known
}

// learn draws the conclusion from one attempt of a call. Its answer is nil if there was none.
func (o *outage) learn(call *call, a *answer) {
	switch {
	case !o.isEnabled:
	case a != nil && a.isLimitOfCluster():
		o.clear()
	case a != nil && a.isDecision() && call.operation != "":
		if last := o.decidedDomain.Load(); last == nil || *last != call.domain {
			domain := call.domain
			o.decidedDomain.Store(&domain)
		}
		o.clear()
	case call.canFailOpen() && (a == nil || !a.isRefusal()):
		o.suspect(call.domain)
	}
}

// suspect starts the probes, unless they are running.
func (o *outage) suspect(domain string) {
	if !o.isEnabled || o.isSuspected.Load() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state.phase == phaseNormal {
		o.domain = domain
		o.step(eventCall) // watch reports no calls in this phase.
		o.step(eventFailure)
	}
}

// clear ends the suspicion, because the cluster has shown that it works.
func (o *outage) clear() {
	if o.isSuspected.Load() {
		o.handle(eventAnswer)
	}
}

// handle applies an event. It logs without the lock, because a logger may be slow or make a call.
func (o *outage) handle(event outageEvent) {
	o.mu.Lock()
	actions := o.step(event)
	o.mu.Unlock()
	if slices.Contains(actions, actionLogBegan) {
		o.warnings.log(slog.LevelWarn, outageBegan)
	}
	if slices.Contains(actions, actionLogEnded) {
		o.warnings.log(slog.LevelInfo, outageEnded)
	}
}

// step applies an event, performs the actions other than logging, and publishes the state. It needs o.mu.
func (o *outage) step(event outageEvent) []outageAction {
	now := time.Now()
	actions := o.state.step(event, now)
	if slices.Contains(actions, actionSetTimer) {
		time.AfterFunc(o.state.tickAt.Sub(now), func() {
			runtime.Gosched() // A timer overtakes the goroutines that wait for a processor, and a probe does not.
			o.handle(eventTick)
		})
	}
	if slices.Contains(actions, actionProbe) {
		go o.probe(o.nodes.nextToProbe(now), o.domain)
	}
	if signal := o.signal.Load(); o.state.admits(now) {
		signal.raise()
	} else if signal.known.Err() != nil {
		o.signal.Store(newOutageSignal())
	}
	o.isSuspected.Store(o.state.phase == phaseSuspicious || o.state.phase == phaseKnown)
	return actions
}

// probe asks a node whether the cluster decides. Nodes before 0.5 ignore the header of a probe, and
// decide its body, which charges nothing.
func (o *outage) probe(n *node, domain string) {
	if decided := o.decidedDomain.Load(); decided != nil {
		domain = *decided
	}
	request := Request{Domain: domain, Descriptors: []Descriptor{{"quorate-probe": "1"}}, NoHits: true, ID: o.probeID}
	body, _ := request.encode(0, 2*checkBytesMax) // The domain was encoded before.

	ctx, cancel := context.WithTimeout(o.open, questionTimeout)
	defer cancel()
	a, err := n.exchange(ctx, outgoing{path: checkPath, body: body, lane: waitLane, isProbe: true})
	// A refusal counts as an answer, so that a wrong token is an error and does not fail open.
	isAnswered := err == nil && !a.isServerError() && a.Status != http.StatusRequestTimeout && !a.Body.Unavailable
	if isAnswered {
		o.nodes.succeeded(n, a.role)
	}
	if isAnswered || err == nil && a.isLimitOfCluster() {
		o.clear()
	}
}
