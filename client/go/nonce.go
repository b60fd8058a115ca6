package quorate

import (
	"math"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// A nonce is a cluster time in milliseconds that a node has given out; 0 stands for none. Nodes
// decide an unknown id only within a minute of the request's nonce. They remember an id at least that
// long, so a copy of a request that arrives late is not charged again.
type nonce uint64

const (
	nonceHeader   = "Quorate-Nonce"
	nonceBits     = 53               // JSON numbers of this size are exact
	nonceFreshFor = 10 * time.Second // so that a call has most of the minute for its attempts
)

// A nonceMemory has the nonce that a client gives to its calls.
type nonceMemory struct {
	mu    sync.Mutex
	value nonce
	gotAt time.Time
	// The monotonic clock stops while the machine is suspended.
	gotAtWall time.Time
}

// freshNonce returns 0 if the client has no recent nonce.
func (c *Client) freshNonce() nonce {
	m := &c.nonce
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.gotAt) >= nonceFreshFor || c.wallTime().Sub(m.gotAtWall) >= nonceFreshFor {
		return 0
	}
	return m.value
}

// rememberNonce takes a header only if it is higher, because its node may be behind. It always takes
// the nonce of a refusal, which comes from the leader, because the cluster's time can step back.
func (c *Client) rememberNonce(a *answer) {
	value, isRefusal := a.refusalNonce()
	if !isRefusal {
		value = a.nonce
	}
	m := &c.nonce
	m.mu.Lock()
	defer m.mu.Unlock()
	if isRefusal || value > m.value {
		m.value, m.gotAt, m.gotAtWall = value, time.Now(), c.wallTime()
	}
}

// nonceIn returns 0 unless the header is a number.
func nonceIn(header http.Header) nonce {
	value, err := strconv.ParseUint(header.Get(nonceHeader), 10, nonceBits)
	if err != nil {
		return 0
	}
	return nonce(value)
}

// refusalNonce returns the cluster's time if the answer refuses the nonce of the request.
func (a *answer) refusalNonce() (clusterTime nonce, isRefusal bool) {
	if a.Status != http.StatusConflict || a.code() != "stale_nonce" {
		return 0, false
	}
	value, isNumber := a.Body.Nonce.(float64)
	if !isNumber || value < 0 || value >= 1<<nonceBits || value != math.Trunc(value) {
		return 0, false
	}
	return nonce(value), true
}

// A callNonce is the nonce of a call with an id. It outlives the call, for later rounds and the refund.
type callNonce struct {
	value nonce
	// isForRefund keeps the value even if it is 0, because a refund must not reserve anything itself.
	isForRefund bool
	// mayBeChargedLate says that a round has gone on after an attempt that may have taken effect.
	mayBeChargedLate bool
}

// hasFixedNonce reports whether a later nonce could charge the call again after its id is forgotten.
func (t *attempts) hasFixedNonce() bool {
	return t.call.nonce.isForRefund || t.call.nonce.value != 0 && t.mayHaveHappened
}

// takeNonce prepares an attempt.
func (t *attempts) takeNonce() {
	own := t.call.nonce
	if own == nil {
		return
	}
	own.mayBeChargedLate = own.mayBeChargedLate || t.mayHaveHappened
	if !t.hasFixedNonce() {
		own.value = t.client.freshNonce()
	}
}

// isNonceRefused reports whether the answer is a refusal that the caller must not see. A refund takes
// a refusal as its answer: nothing is reserved, and no delayed copy can reserve anything.
func (t *attempts) isNonceRefused(a *answer) bool {
	if t.call.nonce == nil || t.call.nonce.isForRefund || a == nil {
		return false
	}
	_, isRefusal := a.refusalNonce()
	return isRefusal
}
