// Package quorate is the client of Quorate, a distributed rate limiter. It checks limits, reserves
// budgets, reads and adjusts accounts, follows their events, and has middleware for net/http.
//
// The package quoratetest has a fake for the tests of a service.
package quorate

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

const shutdownPollEvery = 5 * time.Millisecond

// A Checker checks limits, as [Client.Check] does.
type Checker interface {
	Check(ctx context.Context, request Request) (Decision, error)
}

// A Limiter has the methods of a [Client] that charge quota. Depend on it to replace the client in tests.
type Limiter interface {
	Checker
	Reserve(ctx context.Context, estimate Request, options ReserveOptions) (*Reservation, error)
	Report(ctx context.Context, spent Request) (Decision, error)
	ReportAt(ctx context.Context, spent Request, at time.Time) (Decision, error)
}

// A Client sends requests to the nodes of one cluster. Create one and share it between goroutines.
type Client struct {
	*clientState
	hasErrorCodes bool
}

var _ Limiter = (*Client)(nil)

// clientState is what a client shares with the result of [Client.WithErrorCodes].
type clientState struct {
	config   Config
	observer func(context.Context, Observation) // may be nil
	warnings *warnings
	nodes    *nodes
	outage   *outage
	flood    flood
	nonce    nonceMemory
	wallTime func() time.Time // A test replaces it to suspend the machine.

	open  context.Context // ends with Close, and bounds the work in the background
	close context.CancelFunc

	isShuttingDown atomic.Bool
	inFlight       atomic.Int64 // calls and background settlements that Shutdown waits for
	insisting      atomic.Int64 // goroutines of insist
}

// New returns a client without contacting a node. Its errors match [ErrInvalid].
func New(config Config) (*Client, error) {
	return NewWithOptions(config, Options{})
}

// NewWithOptions is like [New], with hooks and with credentials that can change.
func NewWithOptions(config Config, options Options) (*Client, error) {
	if config.Timeout < 0 {
		return nil, invalid("Timeout: %v is negative; use 0 for the default", config.Timeout)
	}
	config.Timeout = min(cmp.Or(config.Timeout, timeoutDefault), timeoutMax)

	warnings := &warnings{logger: options.Logger}
	credentials, err := newCredentials(config, options, warnings)
	if err != nil {
		return nil, err
	}
	nodes, err := newNodes(config, credentials, &tracing{options.Propagate, warnings})
	if err != nil {
		return nil, err
	}

	state := &clientState{config: config, observer: options.Observe, warnings: warnings, nodes: nodes, wallTime: wallTime}
	state.open, state.close = context.WithCancel(context.Background())
	state.outage = newOutage(state.open, config, nodes, warnings)
	if options.Token != nil || options.RootCAs != nil {
		go credentials.keepCurrent(state.open)
	}
	return &Client{clientState: state}, nil
}

// WithErrorCodes returns a client whose errors carry the node's code for [ErrorCode]. They may be
// wrapped, so inspect them with errors.AsType, not with a type assertion. Both clients share their
// connections, and closing one closes both.
func (c *Client) WithErrorCodes() *Client {
	return &Client{clientState: c.clientState, hasErrorCodes: true}
}

// Close closes idle connections and stops all work in the background, such as renewing reservations
// and repeating settlements. It does not wait. Afterwards [Client.Reserve] returns [ErrClosed],
// because nothing would renew the reservation. Other calls still work.
func (c *Client) Close() {
	c.close()
	c.outage.handle(eventClose)
	for _, e := range c.nodes.endpoints {
		e.pools.Load().closeIdle()
	}
}

// Shutdown waits for the calls in flight, including settlements that are being repeated in the
// background, and then closes the client. If ctx ends first, it closes the client and returns an error.
//
// New calls return [ErrClosed], except [Reservation.Settle]. Shutdown does not wait for
// [Client.Events], or for reservations that nobody is settling.
func (c *Client) Shutdown(ctx context.Context) error {
	defer c.Close()
	c.isShuttingDown.Store(true)
	for c.inFlight.Load() > 0 {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("quorate: the client was closed with calls in flight: %w", err)
		}
		sleep(ctx, shutdownPollEvery)
	}
	return nil
}

// begin registers a call for Shutdown. Unless it returns an error, the caller must call end.
func (c *Client) begin() error {
	// Counting comes first, so that Shutdown either sees this call or rejects it.
	c.inFlight.Add(1)
	if c.isShuttingDown.Load() {
		c.end()
		return ErrClosed
	}
	return nil
}

func (c *Client) end() { c.inFlight.Add(-1) }
