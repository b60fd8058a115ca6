package quorate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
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

func (r *Request) hits(byDefault int64) int64 {
	if r.NoHits {
		return 0
	}
	return cmp.Or(r.Hits, byDefault)
}

func (r *Request) isRepeatable() bool {
	onlyReads := r.NoHits && cmp.Or(slices.Collect(maps.Values(r.Costs))...) == 0 // no cost but 0
	return onlyReads || r.ID != "" || r.ExactlyOnce
}

// encode returns the JSON body. It does not use json.Marshal, which is slower, and replaces
// invalid UTF-8 and could thereby charge another customer.
func (r *Request) encode(defaultHits int64, bytesMax int) (_ []byte, err error) {
	body := make([]byte, 0, 160)
	add := func(syntax, text string) {
		body = appendQuoted(append(body, syntax...), text)
		if !utf8.ValidString(text) || len(body) > bytesMax {
			err = invalid("a key, value, unit, domain or ID is not valid UTF-8, or far too long; encode or hash it")
		}
	}
	add(`{"domain":`, cmp.Or(r.Domain, "default"))
	body = append(body, `,"descriptors":[`...)
	if r.ClientID != "" || len(r.Descriptors) == 0 {
		add(`[{"key":"client_id","value":`, r.ClientID)
		body = append(body, `}],`...)
	}
	for _, descriptor := range r.Descriptors {
		body = append(body, '[')
		// In another order, a repetition with the same ID would be a different request.
		for _, key := range slices.Sorted(maps.Keys(descriptor)) {
			add(`{"key":`, key)
			add(`,"value":`, descriptor[key])
			body = append(body, `},`...)
		}
		body = append(endList(body, ']'), ',')
	}
	body = strconv.AppendInt(append(endList(body, ']'), `,"hits":`...), r.hits(defaultHits), 10)
	if len(r.Costs) > 0 {
		body = append(body, `,"costs":{`...)
		for unit, cost := range r.Costs {
			add("", unit)
			body = fmt.Appendf(body, ":%d,", cost)
		}
		body = endList(body, '}')
	}
	if r.Partial {
		body = append(body, `,"partial":true`...)
	}
	if r.Limit != 0 || r.LimitWindow != 0 {
		body = fmt.Appendf(body, `,"limit":{"hits":%d,"window":%q}`, r.Limit, duration(r.LimitWindow))
	}
	if r.ID != "" {
		add(`,"id":`, r.ID)
	} else if r.ExactlyOnce {
		body = fmt.Appendf(body, `,"id":"%016x%016x"`, rand.Uint64(), rand.Uint64())
	}
	return append(body, '}'), err
}

func appendQuoted(body []byte, text string) []byte {
	if strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c == '"' || c == '\\' }) {
		quoted, _ := json.Marshal(text) // It cannot fail for a string.
		return append(body, quoted...)
	}
	return append(append(append(body, '"'), text...), '"')
}

// endList closes a JSON array or object in which each element is followed by a comma.
func endList(body []byte, bracket byte) []byte {
	return append(bytes.TrimSuffix(body, []byte(",")), bracket)
}

// duration formats d as the nodes read it: in whole numbers, rounded up to a millisecond.
func duration(d time.Duration) string {
	ms := (d + time.Millisecond - 1).Milliseconds()
	return fmt.Sprintf("%dh%dm%ds%dms", ms/3_600_000, ms/60_000%60, ms/1000%60, ms%1000)
}
