package quorate

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// eventsWait is how long a node waits for new events before it returns an empty batch.
const eventsWait = 30 * time.Second

// An Event says that a customer has reached a threshold of its account.
type Event struct {
	ID        string // the same each time the event is read
	Time      time.Time
	Policy    string // as namespace/name
	Threshold int    // a percentage
	Period           // at that time
	Denied    bool   // a denial caused it; Threshold is then 100, even if less is used
}

// A DetailedEvent is an [Event] with further values.
type DetailedEvent struct {
	Event
	Overdrawn *int64 // of its Period, as in [DetailedPeriod]
	CutOff    *bool  // the limit and its credit now deny the customer; nil for an event from before 0.6

	_ struct{} // Literals must name their fields, so that more can be added.
}

// An EventBatch has events, the oldest first, and the cursor to save once they are handled.
type EventBatch struct {
	Events []Event
	Cursor string
}

// A DetailedEventBatch is like an [EventBatch], but has each event as a [DetailedEvent].
type DetailedEventBatch struct {
	Events []DetailedEvent
	Cursor string

	_ struct{} // Literals must name their fields, so that more can be added.
}

// Events follows the events of a namespace after a cursor, or from the oldest for "". An empty batch
// means that there are no more for now. The sequence ends with the first error, such as a
// [*MissedEventsError] or the end of ctx. It needs the same port as [Client.Account].
func (c *Client) Events(ctx context.Context, namespace, after string) iter.Seq2[EventBatch, error] {
	return func(yield func(EventBatch, error) bool) {
		for detailed, err := range c.DetailedEvents(ctx, namespace, after) {
			batch := EventBatch{Cursor: detailed.Cursor}
			for _, event := range detailed.Events {
				batch.Events = append(batch.Events, event.Event)
			}
			if !yield(batch, err) {
				return
			}
		}
	}
}

// DetailedEvents is like [Client.Events], but yields each event as a [DetailedEvent].
func (c *Client) DetailedEvents(ctx context.Context, namespace, after string) iter.Seq2[DetailedEventBatch, error] {
	return func(yield func(DetailedEventBatch, error) bool) {
		cursor, wait := after, time.Duration(0)
		for {
			batch, err := c.readEvents(ctx, namespace, cursor, wait)
			if !yield(batch, err) || err != nil {
				return
			}
			cursor, wait = batch.Cursor, 0
			if len(batch.Events) == 0 {
				wait = eventsWait
			}
		}
	}
}

func (c *Client) readEvents(ctx context.Context, namespace, cursor string, wait time.Duration) (DetailedEventBatch, error) {
	if c.isShuttingDown.Load() {
		return DetailedEventBatch{}, ErrClosed
	}
	if namespace == "" || strings.Contains(namespace, "/") {
		return DetailedEventBatch{}, invalid("namespace: %q is not valid; use a name without a slash", namespace)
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
		return DetailedEventBatch{}, c.withCode(&MissedEventsError{Oldest: page.Next}, ErrorCode(err))
	}
	if err != nil {
		return DetailedEventBatch{}, err
	}
	batch := DetailedEventBatch{Cursor: page.Next}
	for _, e := range page.Events {
		if e.Type != "dev.quorate.threshold.reached" {
			continue // Types that newer nodes add must not stop the reader.
		}
		var data struct {
			periodBody
			Policy    string
			Threshold int
			Denied    bool
			CutOff    *bool
		}
		if json.Unmarshal(e.Data, &data) != nil {
			return DetailedEventBatch{}, &UnavailableError{Err: errUnreadable}
		}
		batch.Events = append(batch.Events, DetailedEvent{
			ID: e.ID, Time: e.Time, Policy: data.Policy, Threshold: data.Threshold, Period: data.period().Period,
			Denied: data.Denied, Overdrawn: data.Overdrawn, CutOff: data.CutOff,
		})
	}
	return batch, nil
}
