package quorate

import (
	"bytes"
	"context"
	"time"
)

const (
	batchChecksMax = 256
	batchBytesMax  = 256 << 10
	batchOpening   = `{"requests":[`
	batchClosing   = `]}`
)

// A batch has the checks of one combined request. combiner.mu guards it until done is closed.
type batch struct {
	checks   [][]byte      // their bodies; nil for one whose caller has left before isSent
	onSent   []func()      // the onConnection of each check
	isLate   []func() bool // the isTooLate of each check
	size     int           // of all checks that were added, with a comma for each
	answerBy time.Time     // the latest of the checks; zero if one of them has none
	hasNonce bool          // one of the checks has one
	nonce    nonce         // the lowest of the checks, because a higher one could charge a check twice
	waiting  int           // callers that have not left

	cancel    context.CancelFunc // ends the request; nil while the batch is collecting
	isSent    bool
	sentCount int

	done   chan struct{}
	answer *answer
	err    error
}

func newBatch() *batch { return &batch{done: make(chan struct{})} }

// add returns the index of the check.
func (b *batch) add(check outgoing) int {
	isLater := !b.answerBy.IsZero() && check.answerBy.After(b.answerBy)
	if len(b.checks) == 0 || check.answerBy.IsZero() || isLater {
		b.answerBy = check.answerBy
	}
	if check.hasNonce && (!b.hasNonce || check.nonce < b.nonce) {
		b.hasNonce, b.nonce = true, check.nonce
	}
	b.checks = append(b.checks, check.body)
	b.onSent = append(b.onSent, check.onConnection)
	b.isLate = append(b.isLate, check.isTooLate)
	b.size += len(check.body) + 1
	b.waiting++
	return len(b.checks) - 1
}

// isTooLate needs no lock, because it runs after fill.
func (b *batch) isTooLate() bool {
	for i, isLate := range b.isLate {
		if isLate != nil && b.checks[i] != nil && isLate() {
			return true
		}
	}
	return false
}

func (b *batch) isFull() bool { return len(b.checks) >= batchChecksMax || b.size >= batchBytesMax }

// blankBody returns spaces with room for all checks. Callers can withdraw until there is a
// connection, so the body is filled only then, but net/http needs its length earlier.
func (b *batch) blankBody() []byte {
	return bytes.Repeat([]byte(" "), len(batchOpening)+b.size+len(batchClosing))
}

// fill overwrites the start of a blank body with the checks. A single one has the plain form,
// which nodes of any release read.
func (b *batch) fill(body []byte) {
	if b.isSent { // net/http has taken a second connection, because the first was broken.
		return
	}
	b.isSent, b.sentCount = true, b.waiting
	for i, onSent := range b.onSent {
		if onSent != nil && b.checks[i] != nil {
			onSent()
		}
	}
	if b.sentCount == 1 {
		copy(body, bytes.Join(b.checks, nil))
		return
	}
	w := jsonWriter{body: body[:0]}
	w.syntax(batchOpening)
	for _, check := range b.checks {
		if check != nil {
			w.body = append(w.body, check...)
			w.syntax(`,`)
		}
	}
	w.endList(batchClosing)
}

// answerOf returns the part of a combined response that belongs to the check with this index.
func (b *batch) answerOf(index int) *answer {
	position := 0
	for _, earlier := range b.checks[:index] {
		if earlier != nil {
			position++
		}
	}
	own := &b.answer.Body.Responses[position]
	own.role, own.nonce = b.answer.role, b.answer.nonce
	return own
}
