package quorate

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// A Period is what one customer has used of one calendar limit or balance.
type Period struct {
	Client         Descriptor // the policy's countBy keys with their values
	Name, Unit     string     // of the limit; Unit is empty for hits
	Start, End     time.Time  // End is zero for a balance
	Limit, Granted int64      // after a downgrade, Limit still covers what the earlier plan included
	Used, Reserved int64
	Overage        int64 // used beyond Limit + Granted
	Final          bool  // it has ended, and will not change

	PlanLimit int64      // the limit of the customer's plan; Limit with nodes before 0.5
	Keys      Descriptor // the keys that chose the plan; nil if the account does not know them
	Soft      *bool      // the plan counts, but denies nothing; nil for a period from before 0.5
	Retired   bool       // its limit was renamed, replaced or deleted, and decides nothing any more
}

// A periodBody is a Period as a node sends it. Nodes before 0.5 send no planLimit.
type periodBody struct {
	Period
	PlanLimit *int64
}

func (b periodBody) period() Period {
	b.Period.PlanLimit = *cmp.Or(b.PlanLimit, &b.Limit)
	return b.Period
}

// Remaining returns what is left, which is never negative.
func (p Period) Remaining() int64 { return max(p.Limit+p.Granted-p.Used-p.Reserved, 0) }

// An Event says that a customer has reached a threshold of its account.
type Event struct {
	ID        string // the same each time the event is read
	Time      time.Time
	Policy    string // as namespace/name
	Threshold int    // a percentage
	Period           // at that time
	Denied    bool   // a denial caused it; Threshold is then 100, even if less is used
}

// An EventBatch has events, the oldest first, and the cursor to save once they are handled.
type EventBatch struct {
	Events []Event
	Cursor string
}

// Account returns a customer's open periods under a policy, given as namespace/name, or none if it
// was never charged. A Retired period is included only if no current limit has its name. It needs
// the admin port, or a data port that requires tokens.
func (c *Client) Account(ctx context.Context, policy string, customer Descriptor) ([]Period, error) {
	namespace, name, _ := strings.Cut(policy, "/")
	if namespace == "" || name == "" || strings.Contains(name, "/") {
		return nil, invalid("policy: %q is not valid; use namespace/name, such as default/plan", policy)
	}
	query := url.Values{}
	for key, value := range customer {
		query.Set("key."+key, value)
	}
	var page struct {
		Periods     []periodBody
		Adjustments []struct{} // nil unless the keys name one customer
	}
	path := "/v1/accounts/" + url.PathEscape(namespace) + "/" + url.PathEscape(name) + "?" + query.Encode()
	if err := c.fetch(ctx, call{path: path}, &page); err != nil {
		return nil, err
	}
	if page.Adjustments == nil {
		return nil, invalid("the keys do not name one customer of %s; give each countBy key", policy)
	}
	isCurrent := map[string]bool{} // by the name of the limit
	for _, body := range page.Periods {
		isCurrent[body.Name] = isCurrent[body.Name] || !body.Retired
	}
	periods := make([]Period, 0, len(page.Periods))
	for _, body := range page.Periods {
		// The first page has all periods of this customer. Retired ones with further keys belong to others.
		if len(body.Client) <= len(customer) && !(body.Retired && isCurrent[body.Name]) {
			periods = append(periods, body.period())
		}
	}
	return periods, nil
}

// Events follows the events of a namespace after a cursor, or from the oldest for "". An empty batch
// means that there are no more for now. The sequence ends with the first error, such as a
// [*MissedEventsError] or the end of ctx. It needs the same port as [Client.Account].
func (c *Client) Events(ctx context.Context, namespace, after string) iter.Seq2[EventBatch, error] {
	return func(yield func(EventBatch, error) bool) {
		for cursor, wait := after, time.Duration(0); ; {
			batch, err := c.readEvents(ctx, namespace, cursor, wait)
			if !yield(batch, err) || err != nil {
				return
			}
			if cursor, wait = batch.Cursor, 0; len(batch.Events) == 0 {
				wait = 30 * time.Second
			}
		}
	}
}

func (c *Client) readEvents(ctx context.Context, namespace, cursor string, wait time.Duration) (EventBatch, error) {
	if namespace == "" || strings.Contains(namespace, "/") {
		return EventBatch{}, invalid("namespace: %q is not valid; use a name without a slash", namespace)
	}
	var page struct {
		Next   string
		Events []struct {
			ID, Type string
			Time     time.Time
			Data     json.RawMessage
		}
	}
	path := "/v1/events/" + url.PathEscape(namespace) + "?after=" + url.QueryEscape(cursor)
	withWait := func(left time.Duration) (string, []byte) { return path + "&wait=" + duration(left), nil }
	err := c.fetch(ctx, call{wait: wait, withWait: withWait}, &page)
	if refused := asRefused(err); refused != nil && refused.Status == http.StatusGone {
		return EventBatch{}, c.withCode(&MissedEventsError{page.Next}, ErrorCode(err))
	}
	batch := EventBatch{Cursor: page.Next}
	for _, e := range page.Events {
		if e.Type != "dev.quorate.threshold.reached" {
			continue // Types that newer nodes add must not stop the reader.
		}
		var data struct {
			periodBody
			Policy    string
			Threshold int
			Denied    bool
		}
		if json.Unmarshal(e.Data, &data) != nil {
			return EventBatch{}, &UnavailableError{Err: errUnreadable}
		}
		batch.Events = append(batch.Events, Event{
			ID: e.ID, Time: e.Time, Policy: data.Policy, Threshold: data.Threshold, Period: data.period(), Denied: data.Denied,
		})
	}
	return batch, err
}
