// Command driver runs the shared cases of tests/clients through the public API of the library.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	quorate "example.com/quorate.git/client/go"
)

type object = map[string]any

// A call has the fields of all operations in tests/clients/README.md.
type call struct {
	N, Client, Reservation, Call int
	Op                           string

	URLs                  []string
	TimeoutMs             int64
	Combine, PreferLeader bool
	OnUnavailable, Token  string

	Domain, ID           string
	Descriptors          []quorate.Descriptor
	Hits                 *int64
	Costs                map[string]int64
	Partial, ExactlyOnce bool
	Limit                struct{ Hits, WindowMs int64 }
	Time                 time.Time
	TTLMs, WaitMs        int64
	DeadlineMs           *float64
	Quietly, Wait        bool
	Rate, Seconds        float64
	Address              string

	Policy, Namespace, After string
	Key                      quorate.Descriptor
	Name, Note               string
	Grant, Refund            int64
}

// These map the number of a call to its *quorate.Client, *outcomes, *quorate.Reservation or context.CancelFunc.
var clients, observed, reservations, cancels sync.Map

const shutdownTimeout = 30 * time.Second

var errCallersDeadline = errors.New("the caller's deadline has passed")

func main() {
	var outputMu sync.Mutex
	output := json.NewEncoder(os.Stdout)
	input := bufio.NewScanner(os.Stdin)
	input.Buffer(nil, 16<<20)
	for input.Scan() {
		var calls []call
		if err := json.Unmarshal(input.Bytes(), &calls); err != nil {
			log.Fatal(err)
		}
		start := make(chan struct{})
		for _, c := range calls {
			ctx, cancel := context.WithCancel(context.Background())
			cancels.Store(c.N, cancel)
			go func() {
				defer cancels.Delete(c.N)
				defer cancel()
				<-start
				ok, err := run(ctx, c)
				result := object{"n": c.N, "ok": ok}
				if err != nil {
					result = object{"n": c.N, "error": errorJSON(err)}
				}
				outputMu.Lock()
				defer outputMu.Unlock()
				if err := output.Encode(result); err != nil {
					log.Fatal(err)
				}
			}()
		}
		close(start)
	}
	if err := input.Err(); err != nil {
		log.Fatal(err)
	}
}

func lookUp[T any](m *sync.Map, n int) T {
	value, _ := m.Load(n)
	typed, _ := value.(T)
	return typed
}

func run(ctx context.Context, c call) (object, error) {
	client := lookUp[*quorate.Client](&clients, c.Client)
	switch c.Op {
	case "client":
		counts := &outcomes{counts: map[quorate.Outcome]int{}}
		client, err := quorate.NewWithOptions(c.config(), quorate.Options{Observe: counts.observe, Logger: logger})
		if err == nil {
			clients.Store(c.N, client.WithErrorCodes())
			observed.Store(c.N, counts)
		}
		return object{}, err
	case "check":
		decision, err := check(ctx, client, c)
		return decisionJSON(decision), err
	case "reset":
		done, err := client.Reset(ctx, quorate.Request{Domain: c.Domain, Descriptors: c.Descriptors}, c.Policy)
		return object{"reset": done.Reset, "skipped": done.Skipped}, err
	case "load":
		return object{"samples": load(ctx, client, c)}, nil
	case "report":
		decision, err := report(ctx, client, c)
		return decisionJSON(decision), err
	case "reserve":
		reservation, err := client.Reserve(ctx, c.request(), quorate.ReserveOptions{TTL: milliseconds(c.TTLMs), Wait: milliseconds(c.WaitMs)})
		if err != nil {
			return nil, err
		}
		reservations.Store(c.N, reservation)
		return decisionJSON(reservation.Decision), nil
	case "settle":
		return settle(lookUp[*quorate.Reservation](&reservations, c.Reservation), c)
	case "account":
		periods, err := client.DetailedAccount(ctx, c.Policy, c.Key)
		byName := object{}
		for _, period := range periods {
			if byName[period.Name] == nil { // The first one, as a search finds it.
				byName[period.Name] = periodJSON(period)
			}
		}
		return object{"periods": each(periods, periodJSON), "byName": byName}, err
	case "adjust":
		adjusted, err := client.Adjust(ctx, c.Policy, quorate.Adjustment{
			ID: c.ID, Customer: c.Key, Name: c.Name, Grant: c.Grant, Refund: c.Refund, Time: c.Time, Note: c.Note,
		})
		return adjustedJSON(adjusted), err
	case "observed":
		return lookUp[*outcomes](&observed, c.Client).json(), nil
	case "warnings":
		return object{"lines": logged.all()}, nil
	case "addressKey":
		countBy := quorate.ByAddress(quorate.AddressOptions{Logger: logger})
		return object{"key": countBy(&http.Request{RemoteAddr: c.Address}).ClientID}, nil
	case "close":
		if !c.Wait {
			client.Close()
			return object{}, nil
		}
		ctx, cancel := context.WithTimeout(ctx, shutdownTimeout)
		defer cancel()
		return object{}, client.Shutdown(ctx)
	case "events":
		for batch, err := range client.DetailedEvents(ctx, c.Namespace, c.After) {
			if err != nil || len(batch.Events) > 0 {
				return object{"events": each(batch.Events, eventJSON), "cursor": batch.Cursor}, err
			}
		}
	case "cancel":
		if cancel := lookUp[context.CancelFunc](&cancels, c.Call); cancel != nil {
			cancel()
		}
		return object{}, nil
	}
	return nil, fmt.Errorf("%q is not an operation", c.Op)
}

func (c call) config() quorate.Config {
	choices := map[string]quorate.OnUnavailable{"error": quorate.ReturnError, "deny": quorate.Deny, "allow": quorate.Allow}
	return quorate.Config{
		URLs: c.URLs, Token: c.Token, Timeout: milliseconds(c.TimeoutMs), OnUnavailable: choices[c.OnUnavailable],
		DisableCombining: !c.Combine, DisableLeaderPreference: !c.PreferLeader,
	}
}

func (c call) request() quorate.Request {
	return quorate.Request{
		Domain: c.Domain, Descriptors: c.Descriptors, Hits: *c.Hits, NoHits: *c.Hits == 0, Costs: c.Costs,
		Partial: c.Partial, ID: c.ID, ExactlyOnce: c.ExactlyOnce,
		Limit: c.Limit.Hits, LimitWindow: milliseconds(c.Limit.WindowMs),
	}
}

func check(ctx context.Context, client *quorate.Client, c call) (quorate.Decision, error) {
	if c.WaitMs > 0 {
		return client.Wait(ctx, c.request(), milliseconds(c.WaitMs))
	}
	if c.DeadlineMs == nil {
		return client.Check(ctx, c.request())
	}
	deadline := time.Now().Add(time.Duration(*c.DeadlineMs * float64(time.Millisecond)))
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	decision, err := client.Check(ctx, c.request())
	if errors.Is(err, context.DeadlineExceeded) && !time.Now().Before(deadline) {
		err = fmt.Errorf("%w: %w", errCallersDeadline, err)
	}
	return decision, err
}

func report(ctx context.Context, client *quorate.Client, c call) (quorate.Decision, error) {
	if c.Time.IsZero() {
		return client.Report(ctx, c.request())
	}
	return client.ReportAt(ctx, c.request(), c.Time)
}

func settle(reservation *quorate.Reservation, c call) (object, error) {
	if c.Hits != nil {
		reservation.Add(*c.Hits)
	}
	for unit, cost := range c.Costs {
		reservation.AddCost(unit, cost)
	}
	settlement, err := reservation.Settle()
	if c.Quietly {
		return object{}, nil
	}
	return settlementJSON(settlement), err
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
