package quorate

import (
	"errors"
	"fmt"
)

// A veto keeps a call from failing open, because the cluster works, and has or may have denied it.
// All rounds of a wait share it. It is nil for a call that never fails open.
type veto struct {
	reason error // nil until it is set
}

func (v *veto) isSet() bool { return v != nil && v.reason != nil }

// apply adds the reason to the error of a call, so that onUnavailable does not admit it.
func (v *veto) apply(failure *UnavailableError) *UnavailableError {
	if v.isSet() {
		failure.MayHaveHappened = true
		if !errors.Is(failure.Err, v.reason) {
			failure.Err = fmt.Errorf("%w; %w", failure.Err, v.reason)
		}
	}
	return failure
}

func (t *attempts) vetoFailingOpen(reason error) {
	if t.call.veto != nil {
		t.call.veto.reason, t.failedOpen = reason, nil
	}
}

// vetoedAnswer returns a failure in place of an answer that could admit the call without a decision, or nil.
func (t *attempts) vetoedAnswer(n *node, a *answer) error {
	switch {
	case !t.call.veto.isSet() || a.isDecision() || a.isRefusal() || a.isServerError():
		return nil
	case a.Body.Unavailable:
		return n.failure(true, errFailedOpen)
	}
	return n.failure(true, errUnreadable)
}
