package quorate

import (
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	policyHeader     = "Ratelimit-Policy"
	stateHeader      = "Ratelimit"
	retryAfterHeader = "Retry-After"
)

// A Decision says whether a request may proceed, and what is left of its limits.
type Decision struct {
	Admitted    bool
	Granted     int64         // the hits charged; fewer than requested only with Partial
	DeniedBy    string        // the limit with the longest wait, as namespace/policy/limit
	RetryAfter  time.Duration // 0 in a denial means that waiting does not help
	Unavailable bool          // nobody decided; Admitted follows OnUnavailable or the policies
	UnusedCosts []string      // the units that no matching limit has, such as misspelled ones

	RetryAfterMs int64         // in milliseconds, while RetryAfter is rounded up to a second like its header
	BlockedFor   time.Duration // in a denial: how long the client stays blocked by limits with blockFor
	Unmatched    bool          // no policy matches, so nothing limits the request; nodes before 0.6 do not say

	// Only [Client.Report] and [Client.ReportAt] set these four.
	Recorded bool   // a limit took the report; always true with nodes before 0.5
	Reason   string // why none did: "no_policy", "exempt", "no_limit", or a reason of newer nodes
	Repeated bool   // its ID had already counted, perhaps in this call if an answer was lost
	Late     bool   // the period of its time was final, so the open one was charged; false if Repeated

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

// WithLimits returns a copy of the decision that has these limits. It is meant for fakes.
func (d Decision) WithLimits(limits ...Limit) Decision {
	d.limits, _ = json.Marshal(limits) // It fails only for a year after 9999.
	return d
}

// Remaining returns the least that is left of the limits with this unit, or with none for "".
// It ignores soft limits, and ok is false if no limit applies. A limit that overflows and its
// balance count as their sum; see [Decision.OverflowTo].
func (d Decision) Remaining(unit string) (least int64, ok bool) {
	for _, limit := range d.quotas() {
		if limit.Unit == unit && !limit.Soft && (!ok || limit.Remaining < least) {
			least, ok = limit.Remaining, true
		}
	}
	return least, ok
}

// limitsHits reports whether a limit counts hits, and not costs or slots.
func (d Decision) limitsHits() bool {
	withoutUnit := slices.DeleteFunc(d.Limits(), func(limit Limit) bool { return limit.Unit != "" })
	return len(withoutUnit) > strings.Count(d.headers.Policy, `qu="concurrent-requests"`)
}

// SetHeaders sets RateLimit-Policy, RateLimit and Retry-After in h, if the decision has them.
func (d Decision) SetHeaders(h http.Header) { d.writeHeaders(h, http.Header.Set) }

// AddHeaders is like [Decision.SetHeaders], but keeps the limits that h lists already.
func (d Decision) AddHeaders(h http.Header) { d.writeHeaders(h, addToList) }

func (d Decision) writeHeaders(h http.Header, writeList func(h http.Header, name, value string)) {
	if d.headers.Policy != "" {
		writeList(h, policyHeader, d.headers.Policy)
	}
	if d.headers.State != "" {
		writeList(h, stateHeader, d.headers.State)
	}
	if d.headers.RetryAfter != "" {
		h.Set(retryAfterHeader, d.headers.RetryAfter)
	} else if d.RetryAfter > 0 { // The decision is that of a fake.
		h.Set(retryAfterHeader, strconv.Itoa(int(math.Ceil(d.RetryAfter.Seconds()))))
	}
}

// addToList keeps a list in one line, because many clients read only the first.
func addToList(h http.Header, name, value string) {
	if earlier := h.Values(name); len(earlier) > 0 {
		value = strings.Join(earlier, ", ") + ", " + value
	}
	h.Set(name, value)
}
