package quorate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// A node may hang up on a body that is too long, which would pass for an outage.
const (
	checkBytesMax = 1 << 20   // more than a valid check has
	otherBytesMax = 255 << 10 // with room for the options of a reservation
)

// encode returns the JSON body. It does not use json.Marshal, which is slower, and replaces
// invalid UTF-8 and could thereby charge another customer.
func (r *Request) encode(defaultHits int64, bytesMax int) ([]byte, error) {
	w := jsonWriter{body: make([]byte, 0, 160)}
	w.begin(r)
	w.syntax(`,"hits":`)
	w.number(r.hits(defaultHits))
	if len(r.Costs) > 0 {
		w.costs(r.Costs)
	}
	if r.Partial {
		w.syntax(`,"partial":true`)
	}
	if r.Limit != 0 || r.LimitWindow != 0 {
		w.syntax(fmt.Sprintf(`,"limit":{"hits":%d,"window":%q}`, r.Limit, duration(r.LimitWindow)))
	}
	if r.ID != "" {
		w.syntax(`,"id":`)
		w.text(r.ID)
	} else if r.ExactlyOnce {
		w.syntax(`,"id":`)
		w.text(randomID())
	}
	return w.finish(bytesMax)
}

// A jsonWriter builds a body. Each element of a list ends with a comma, and endList removes the last.
type jsonWriter struct {
	body           []byte
	hasInvalidText bool
}

// begin opens the body with the domain and the descriptors.
func (w *jsonWriter) begin(r *Request) {
	w.syntax(`{"domain":`)
	w.text(r.domain())

	w.syntax(`,"descriptors":[`)
	if r.ClientID != "" || len(r.Descriptors) == 0 {
		w.syntax(`[`)
		w.entry("client_id", r.ClientID)
		w.endList(`],`)
	}
	for _, descriptor := range r.Descriptors {
		w.descriptor(descriptor)
	}
	w.endList(`]`)
}

func (w *jsonWriter) finish(bytesMax int) ([]byte, error) {
	w.syntax(`}`)
	if w.hasInvalidText || len(w.body) > bytesMax {
		return nil, invalid("a key, value, unit, domain or ID is not valid UTF-8, or far too long; encode or hash it")
	}
	return w.body, nil
}

func (w *jsonWriter) syntax(syntax string) { w.body = append(w.body, syntax...) }

func (w *jsonWriter) number(n int64) { w.body = strconv.AppendInt(w.body, n, 10) }

func (w *jsonWriter) endList(syntax string) {
	w.body = bytes.TrimSuffix(w.body, []byte(","))
	w.syntax(syntax)
}

func (w *jsonWriter) text(text string) {
	if !utf8.ValidString(text) {
		w.hasInvalidText = true
	}
	if strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c == '"' || c == '\\' }) {
		escaped, _ := json.Marshal(text) // It cannot fail for a string.
		w.body = append(w.body, escaped...)
		return
	}
	w.syntax(`"`)
	w.syntax(text)
	w.syntax(`"`)
}

func (w *jsonWriter) entry(key, value string) {
	w.syntax(`{"key":`)
	w.text(key)
	w.syntax(`,"value":`)
	w.text(value)
	w.syntax(`},`)
}

// descriptor sorts the keys. In another order, a repetition with the same ID would be a different request.
func (w *jsonWriter) descriptor(descriptor Descriptor) {
	keys := make([]string, 0, 8) // A constant capacity keeps it on the stack.
	for key := range descriptor {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	w.syntax(`[`)
	for _, key := range keys {
		w.entry(key, descriptor[key])
	}
	w.endList(`],`)
}

func (w *jsonWriter) costs(costs map[string]int64) {
	w.syntax(`,"costs":{`)
	for unit, cost := range costs {
		w.text(unit)
		w.syntax(`:`)
		w.number(cost)
		w.syntax(`,`)
	}
	w.endList(`}`)
}

func randomID() string { return fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()) }

// duration formats d as the nodes read it: in whole numbers, rounded up to a millisecond.
func duration(d time.Duration) string {
	ms := (d + time.Millisecond - 1).Milliseconds()
	return fmt.Sprintf("%dh%dm%ds%dms", ms/3_600_000, ms/60_000%60, ms/1000%60, ms%1000)
}

// withTime adds the field time to the body of a report.
func withTime(body []byte, at time.Time) []byte {
	return fmt.Appendf(bytes.TrimSuffix(body, []byte("}")), `,"time":%q}`, timestamp(at))
}

// timestamp rounds down to a second, as the nodes do. It uses UTC, because RFC 3339 cannot write every offset.
func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
