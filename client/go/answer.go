package quorate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// An answer is a node's response to a call, or one element of a combined response.
type answer struct {
	Status  int
	Resend  bool // the node has handed this check back, without a charge
	Headers quotaHeaders
	Body    struct {
		Admitted, Unavailable bool
		Unmatched             bool
		Granted, RetryAfterMs int64
		Limits                json.RawMessage
		DeniedBy              limitName
		UnusedCosts           []string
		Hold                  hold
		Recorded              *bool // nil from nodes before 0.5
		Reason                any   // a string, except from a proxy
		Repeated, Late        bool
		Responses             []answer
		Error                 string
		Code                  any // a string, except from a proxy
		Nonce                 any // a number, except from a proxy
	}
	role  string // from the header Quorate-Role
	nonce nonce  // from the header Quorate-Nonce; 0 without one
	raw   []byte // the whole body, for the calls that are not decisions
}

type quotaHeaders struct {
	Policy     string `json:"ratelimit-policy"`
	State      string `json:"ratelimit"`
	RetryAfter string `json:"retry-after"`
}

func newAnswer(response *http.Response, body []byte) *answer {
	h := response.Header
	return &answer{
		Status:  response.StatusCode,
		Headers: quotaHeaders{Policy: h.Get(policyHeader), State: h.Get(stateHeader), RetryAfter: h.Get(retryAfterHeader)},
		role:    h.Get("Quorate-Role"),
		raw:     body,
	}
}

func (a *answer) decode() error {
	// Growing this slice would copy the large elements of a combined response several times.
	a.Body.Responses = make([]answer, 0, min(bytes.Count(a.raw, []byte(`"status":`)), batchChecksMax))
	return json.Unmarshal(a.raw, &a.Body)
}

// isServerError reports whether another attempt may fare better. With status 507, every node would refuse it.
func (a *answer) isServerError() bool {
	return a.Status >= http.StatusInternalServerError && a.Status != http.StatusInsufficientStorage
}

// isRefusal reports whether the status is neither that of a decision nor a server error.
func (a *answer) isRefusal() bool {
	return a.Status >= http.StatusMultipleChoices && a.Status != http.StatusTooManyRequests && !a.isServerError()
}

// isDecision reports whether the cluster has admitted or denied the request.
func (a *answer) isDecision() bool {
	return !a.isRefusal() && !a.isServerError() && a.Body.Limits != nil && !a.Body.Unavailable
}

// isLimitOfCluster reports whether the error is about what the cluster can store or do. Such a
// cluster still decides other requests.
func (a *answer) isLimitOfCluster() bool {
	return a.isFull() || a.needsNewerMembers()
}

func (a *answer) needsNewerMembers() bool { return a.code() == "older_members" }

// isUnconfirmedDenial reports whether the cluster has denied the request, but a copy of it may be charged.
func (a *answer) isUnconfirmedDenial() bool {
	return a.Status == http.StatusServiceUnavailable && a.code() == "denial_unconfirmed"
}

// isFull reports whether nothing was changed for a lack of space, which every node would report.
func (a *answer) isFull() bool {
	switch a.code() {
	case "disk_full", "counters_full", "memory_full":
		return true
	}
	return false
}

// isDeclined reports whether nothing was changed for a reason that concerns only this node.
func (a *answer) isDeclined() bool {
	switch a.code() {
	case "not_joined", "not_ready", "removed", "overloaded":
		return a.Status == http.StatusServiceUnavailable
	}
	return false
}

func (a *answer) refusal() *RefusedError {
	return &RefusedError{Status: a.Status, Reason: cmp.Or(a.Body.Error, http.StatusText(a.Status))}
}

func (a *answer) code() string {
	code, _ := a.Body.Code.(string)
	return code
}

// retryAfterMs is 0 if waiting does not help. Nodes before 0.6 send only the header.
func (a *answer) retryAfterMs() int64 {
	seconds, _ := strconv.ParseInt(a.Headers.RetryAfter, 10, 64)
	return cmp.Or(a.Body.RetryAfterMs, seconds*1000)
}

func longestBlock(limits json.RawMessage) (longest time.Duration) {
	if !bytes.Contains(limits, []byte(`"blockedSeconds"`)) { // It spares other denials the decoding.
		return 0
	}
	var states []struct{ BlockedSeconds int64 }
	_ = json.Unmarshal(limits, &states) // The denial holds even if they are unreadable.
	for _, state := range states {
		longest = max(longest, time.Duration(state.BlockedSeconds)*time.Second)
	}
	return longest
}

// readDecision returns the decision in the answer to a request for this many hits.
func (c *Client) readDecision(a *answer, hits int64) (Decision, error) {
	if a.isRefusal() {
		return Decision{}, c.withCode(a.refusal(), a.code())
	}
	if a.Body.Limits == nil {
		return Decision{}, &UnavailableError{MayHaveHappened: true, Err: errUnreadable}
	}
	d := Decision{
		Admitted: a.Body.Admitted, Unavailable: a.Body.Unavailable, UnusedCosts: a.Body.UnusedCosts,
		Unmatched: a.Body.Unmatched, limits: a.Body.Limits, headers: a.Headers, hold: a.Body.Hold,
	}
	if d.Admitted {
		d.Granted = cmp.Or(a.Body.Granted, max(hits, 0))
	} else {
		seconds, _ := strconv.Atoi(a.Headers.RetryAfter) // The header is absent if waiting does not help.
		d.RetryAfter = time.Duration(seconds) * time.Second
		d.RetryAfterMs = a.retryAfterMs()
		d.BlockedFor = longestBlock(a.Body.Limits)
		d.DeniedBy = a.Body.DeniedBy.Policy + "/" + a.Body.DeniedBy.Name
	}
	return d, nil
}
