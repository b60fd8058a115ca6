package quorate

import (
	"cmp"
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	warnEvery   = time.Minute            // for each kind, because a problem repeats with every request
	logPatience = 100 * time.Millisecond // how long a caller waits for the logger
	subjectsMax = 100                    // of a kind that is logged once for each; nodes refuse long domains
)

// A warning is a kind of message. Each kind has its own throttle, so that none hides another.
type warning int

const (
	undecidedFails warning = iota
	undecidedIsDenied
	openByClient
	openByPolicy
	shortDeadline
	overloadedClient
	outageBegan
	outageEnded
	untrustedNode
	staleToken
	staleCAs
	unrecordedReport
	unmatchedDomain
	refundedTurn
	unusedCosts
	uncountedCosts
	lateCount
	refusedSettlement
	lostSettlement
	refusedRenewal
	uncountableRequest
	refusedClient
	missingAddress
	untrustedProxy
	observerPanic
	propagatorPanic
	warningKinds
)

// People filter their logs by these messages, so a released one changes only at its end.
var messages = [warningKinds]string{
	undecidedFails:     "no node decided, so requests fail",
	undecidedIsDenied:  "no node decided, so requests are denied",
	openByClient:       "no node decided, so requests are admitted without a decision",
	openByPolicy:       "the cluster cannot decide, so its policies admit requests without a decision",
	shortDeadline:      "requests fail instead of being admitted, because their deadline leaves the nodes too little time",
	overloadedClient:   "requests fail instead of being admitted, because this process has too many in flight, was paused, or had the nonce of a retry refused, or got an unconfirmed denial",
	outageBegan:        "the cluster is unavailable, so checks and reservations are admitted immediately until it recovers",
	outageEnded:        "the cluster is available again",
	untrustedNode:      "the certificate of a node is not trusted, so the node counts as unavailable; check the CA and the URLs",
	staleToken:         "the token was not reloaded, so the previous one stays in use",
	staleCAs:           "the CAs were not reloaded, so the previous ones stay in use",
	unrecordedReport:   "a report was not recorded, so it is not billed; check its domain, keys and units",
	unmatchedDomain:    "no policy matches a request, so nothing limits it; check its domain and keys with `ratelimiter explain`",
	refundedTurn:       "a reservation counted nothing, so its hits were refunded and limit no rate; to wait for a turn, use Client.Wait, or else call Add, even with 0",
	unusedCosts:        "costs were not charged, because no limit of the reservation has their unit; check the spelling",
	uncountedCosts:     "reserved costs were not counted, so they stay charged; count each unit, even if it is 0",
	lateCount:          "an amount was counted after its reservation was settled, so it is not charged",
	refusedSettlement:  "a settlement was refused, so its estimate may stay charged",
	lostSettlement:     "a reservation was not settled, so its estimate may stay charged",
	refusedRenewal:     "a reservation was not renewed, and has ended",
	uncountableRequest: "requests get status 400, because they cannot be counted; check their keys",
	refusedClient:      "requests get status 500, because the nodes refuse this client",
	missingAddress:     "requests have no IP address, so they share one quota; count them by another key",
	untrustedProxy:     "requests are counted by the address of a proxy, so its visitors share one quota; check TrustedProxies and X-Forwarded-For",
	observerPanic:      "Options.Observe has panicked",
	propagatorPanic:    "Options.Propagate has panicked",
}

// warnings logs problems without letting the logger fail or stall a call.
type warnings struct {
	logger *slog.Logger // nil for whichever is slog's default at the time
	kinds  [warningKinds]struct {
		loggedAt     atomic.Pointer[time.Time]
		isWriting    atomic.Bool
		subjects     sync.Map // of warnOnce
		subjectCount atomic.Int64
	}
}

// warn logs a warning, unless one of its kind is recent. The details must have no secret and no key's value.
func (w *warnings) warn(kind warning, details ...slog.Attr) {
	loggedAt := &w.kinds[kind].loggedAt
	last := loggedAt.Load()
	if last != nil && time.Since(*last) < warnEvery {
		return
	}
	if now := time.Now(); loggedAt.CompareAndSwap(last, &now) {
		w.log(slog.LevelWarn, kind, details...)
	}
}

// warnOnce logs once for each subject. Those beyond subjectsMax share the throttle of their kind.
func (w *warnings) warnOnce(kind warning, subject string, details ...slog.Attr) {
	state := &w.kinds[kind]
	if _, isKnown := state.subjects.Load(subject); isKnown {
		return
	}
	if state.subjectCount.Load() >= subjectsMax {
		w.warn(kind, details...)
	} else if _, isKnown := state.subjects.LoadOrStore(subject, nil); !isKnown {
		state.subjectCount.Add(1)
		w.write(slog.LevelWarn, kind, details, func() {})
	}
}

// escaped makes text safe for any handler of slog.
func escaped(text string) string {
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// log writes a message. While one is stuck, further ones of its kind are dropped.
func (w *warnings) log(level slog.Level, kind warning, details ...slog.Attr) {
	if isWriting := &w.kinds[kind].isWriting; isWriting.CompareAndSwap(false, true) {
		w.write(level, kind, details, func() { isWriting.Store(false) })
	}
}

// write uses another goroutine, because a logger blocks if nobody reads its pipe.
func (w *warnings) write(level slog.Level, kind warning, details []slog.Attr, then func()) {
	waiting, done := context.WithTimeout(context.Background(), logPatience)
	go func() {
		defer done()
		defer then()
		defer func() { _ = recover() }() // There is nowhere to report the panic of a logger.
		cmp.Or(w.logger, slog.Default()).LogAttrs(context.Background(), level, "quorate: "+messages[kind], details...)
	}()
	<-waiting.Done()
}

// recoverFrom turns the panic of a user's function into a warning. It must be deferred.
func (w *warnings) recoverFrom(kind warning) {
	if value := recover(); value != nil {
		w.warn(kind, slog.Any("panic", value))
	}
}
