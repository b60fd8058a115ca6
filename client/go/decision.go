package quorate

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// A Decision says whether a request may proceed, and what is left of its limits.
type Decision struct {
	Admitted    bool
	Granted     int64         // the hits charged; fewer than requested only with Partial
	DeniedBy    string        // the limit with the longest wait, as namespace/policy/limit
	RetryAfter  time.Duration // 0 in a denial means that waiting does not help
	Unavailable bool          // nobody decided; Admitted follows OnUnavailable or the policies
	UnusedCosts []string      // the units that no matching limit has, such as misspelled ones

	// Only [Client.Report] sets these three.
	Recorded bool   // a limit took the report; always true with nodes before 0.5
	Reason   string // why none did: "no_policy", "exempt", "no_limit", or a reason of newer nodes
	Repeated bool   // its ID had already counted, perhaps in this call if an answer was lost

	limits  json.RawMessage // decoded on demand, because most callers never read it
	headers quotaHeaders
	hold    hold
}

// A Limit is the state of one limit after a request.
type Limit struct {
	Policy, Name, Unit string // Policy is namespace/name; Unit is empty for hits
	Limit, Remaining   int64
	ResetSeconds       int64     // until the whole limit is available again
	ResetAt            time.Time // the end of the window, only for a calendar limit
	Used               *int64    // used or reserved, only for a calendar limit or a balance
	Soft               bool      // it counts, but denies nothing
	Skipped            bool      // it is an account, so a refund or Request.Limit had no effect
}

// Limits returns the limits that apply: none if no policy matches or the client is exempt.
func (d Decision) Limits() (limits []Limit) {
	_ = json.Unmarshal(d.limits, &limits) // It is empty if no node decided.
	return limits
}

// Remaining returns the least that is left of the limits with this unit, or with none for "".
// It ignores soft limits, and ok is false if no limit applies.
func (d Decision) Remaining(unit string) (least int64, ok bool) {
	for _, limit := range d.Limits() {
		if limit.Unit == unit && !limit.Soft && (!ok || limit.Remaining < least) {
			least, ok = limit.Remaining, true
		}
	}
	return least, ok
}

// SetHeaders sets RateLimit-Policy, RateLimit and Retry-After in h, if the decision has them.
func (d Decision) SetHeaders(h http.Header) {
	values := [...]string{d.headers.Policy, d.headers.State, d.headers.RetryAfter}
	for i, name := range [...]string{"Ratelimit-Policy", "Ratelimit", "Retry-After"} {
		if values[i] != "" {
			h.Set(name, values[i])
		}
	}
}

type quotaHeaders struct {
	Policy     string `json:"ratelimit-policy"`
	State      string `json:"ratelimit"`
	RetryAfter string `json:"retry-after"`
}

// An answer is a node's response to a call, or one element of a combined response.
type answer struct {
	Status  int
	Resend  bool
	Headers quotaHeaders
	Body    struct {
		Admitted, Unavailable bool
		Granted               int64
		Limits                json.RawMessage
		DeniedBy              struct{ Policy, Name string }
		UnusedCosts           []string
		Hold                  hold
		Recorded              *bool // nil from nodes before 0.5
		Reason                any   // a string, except from a proxy
		Repeated              bool
		Responses             []answer
		Error                 string
		Code                  any // a string, except from a proxy
	}
	role string // from the header Quorate-Role
	raw  []byte // the whole body, for the calls that are not decisions
}

// readDecision returns the decision in the result of a call for this many hits.
func (c *Client) readDecision(a *answer, err error, hits int64) (Decision, error) {
	if err != nil {
		return Decision{}, err
	} else if a.Status >= http.StatusMultipleChoices && a.Status != http.StatusTooManyRequests {
		return Decision{}, c.withCode(a.refusal(), a.code())
	} else if a.Body.Limits == nil {
		return Decision{}, &UnavailableError{true, errUnreadable}
	}
	d := Decision{Admitted: a.Body.Admitted, Unavailable: a.Body.Unavailable, UnusedCosts: a.Body.UnusedCosts}
	d.limits, d.headers, d.hold = a.Body.Limits, a.Headers, a.Body.Hold
	if d.Admitted {
		d.Granted = cmp.Or(a.Body.Granted, max(hits, 0))
	} else {
		seconds, _ := strconv.Atoi(a.Headers.RetryAfter)
		d.RetryAfter = time.Duration(seconds) * time.Second
		d.DeniedBy = a.Body.DeniedBy.Policy + "/" + a.Body.DeniedBy.Name
	}
	return d, nil
}

func (a *answer) refusal() *RefusedError {
	return &RefusedError{a.Status, cmp.Or(a.Body.Error, http.StatusText(a.Status))}
}

func (a *answer) code() string {
	code, _ := a.Body.Code.(string)
	return code
}
