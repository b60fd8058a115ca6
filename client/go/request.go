package quorate

import (
	"cmp"
	"time"
)

// A Descriptor has the keys and values that policies match and count by, such as {"team": "search"}.
type Descriptor map[string]string

// A Request says what to charge, and to whom. All its strings must be valid UTF-8.
type Request struct {
	// ClientID is short for the descriptor {"client_id": ClientID}. Requests with neither a
	// ClientID nor Descriptors share the quota of the empty id, so they do not bypass the limit.
	ClientID    string
	Descriptors []Descriptor     // all are charged, or none
	Domain      string           // the default is "default"
	Hits        int64            // 0 means 1, except in a report; a negative number is a refund
	NoHits      bool             // charge 0 hits; without Costs, the check only reads the quota
	Costs       map[string]int64 // what limits with a unit charge, such as {"tokens": 4000}
	Partial     bool             // charge the hits that are left, if not all are
	ID          string           // an idempotency key for a minute; for a day in a report to an account
	ExactlyOnce bool             // generate an ID for each call, unless there is one
	Limit       int64            // replaces the hits of the matching limits whose window is LimitWindow
	LimitWindow time.Duration
}

func (r *Request) domain() string { return cmp.Or(r.Domain, "default") }

func (r *Request) hits(byDefault int64) int64 {
	if r.NoHits {
		return 0
	}
	return cmp.Or(r.Hits, byDefault)
}

// isRepeatable reports whether a check takes effect once, however often it arrives.
func (r *Request) isRepeatable() bool { return r.hasID() || r.onlyReads() }

func (r *Request) hasID() bool { return r.ID != "" || r.ExactlyOnce }

func (r *Request) onlyReads() bool {
	for _, cost := range r.Costs {
		if cost != 0 {
			return false
		}
	}
	return r.NoHits
}
