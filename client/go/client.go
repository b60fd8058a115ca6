// Package quorate is the client of Quorate, a distributed rate limiter. It checks limits, reserves
// budgets, reads accounts and their events, and has middleware for net/http.
package quorate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"
)

// timeoutMax ends the repetition of a request before the nodes forget its ID, which takes a minute.
const timeoutMax = 50 * time.Second

// OnUnavailable is what a check or a reservation gets if no node decides in time.
type OnUnavailable int

const (
	ReturnError OnUnavailable = iota // return an [*UnavailableError]
	Deny                             // deny the request
	Allow                            // admit the request
)

// Config has the settings of a [Client]. Only URLs is required.
type Config struct {
	// URLs are those of the nodes, such as http://localhost:20001. A name with several addresses,
	// such as a headless Service, means several nodes. Proxies from the environment are not used.
	URLs  []string
	Token string      // sent as a bearer token
	TLS   *tls.Config // for https; nil trusts the system's CAs
	// Timeout bounds each call with all its attempts, unless its context ends sooner. The default
	// is 4 s, which is longer than a leader election. More than 50 s counts as 50 s.
	Timeout time.Duration
	// OnUnavailable also applies when the context's deadline passes, but not when it is canceled.
	OnUnavailable           OnUnavailable
	DisableCombining        bool // send each check in a request of its own
	DisableLeaderPreference bool // let the nodes take turns
}

// A Client sends requests to the nodes of one cluster. Create one and share it between goroutines.
type Client struct {
	config     Config
	nodes      *nodes
	open       context.Context // ends with Close, and bounds all work in the background
	close      context.CancelFunc
	insisting  *atomic.Int64 // goroutines in insist
	failures   *throttle
	unrecorded *throttle // apart from failures, so that neither kind of warning hides the other

	hasErrorCodes bool // all other fields are shared with the result of WithErrorCodes
}

// New returns a client without contacting a node. Its errors match [ErrInvalid].
func New(config Config) (*Client, error) {
	config.Timeout = min(cmp.Or(config.Timeout, 4*time.Second), timeoutMax)
	if config.Timeout < 0 {
		return nil, invalid("Timeout: %v is negative; use 0 for the default", config.Timeout)
	}
	nodes, err := newNodes(config)
	if err != nil {
		return nil, err
	}
	open, cancel := context.WithCancel(context.Background())
	return &Client{
		config: config, nodes: nodes, open: open, close: cancel, insisting: new(atomic.Int64),
		failures: new(throttle), unrecorded: new(throttle),
	}, nil
}

// WithErrorCodes returns a client whose errors carry the node's code for [ErrorCode]. They may be
// wrapped, so inspect them with errors.As, not with a type assertion. Both clients share their
// connections, and closing one closes both.
func (c *Client) WithErrorCodes() *Client {
	coded := *c
	coded.hasErrorCodes = true
	return &coded
}

// Close closes idle connections, and stops renewing and settling reservations in the background.
func (c *Client) Close() {
	c.close()
	for _, e := range c.nodes.endpoints {
		for _, pool := range e.pools {
			pool.CloseIdleConnections()
		}
	}
}

// Check charges a request if its limits allow it. A denial is a [Decision], not an error. A check
// that may have reached a node is repeated only if it has an ID, is ExactlyOnce, or only reads.
func (c *Client) Check(ctx context.Context, request Request) (Decision, error) {
	body, err := request.encode(1, checkBytesMax)
	if err != nil {
		return Decision{}, err
	}
	answer, err := c.do(ctx, call{path: checkPath, body: body, repeatable: request.isRepeatable()})
	return c.orOnUnavailable(c.readDecision(answer, err, request.hits(1)))
}

// Report charges what was already spent, so no limit denies it. It is repeated until a node
// confirms it, and charged once. OnUnavailable does not apply. If no limit takes the report, the
// decision is not Recorded, and the client logs a warning unless the customer is exempt.
func (c *Client) Report(ctx context.Context, spent Request) (Decision, error) {
	spent.ExactlyOnce = true
	body, err := spent.encode(0, otherBytesMax)
	if err != nil {
		return Decision{}, err
	}
	answer, err := c.do(ctx, call{path: "/v1/report", body: body, repeatable: true})
	decision, err := c.readDecision(answer, err, spent.hits(0))
	if err != nil {
		return Decision{}, err
	}
	decision.Recorded = answer.Body.Recorded == nil || *answer.Body.Recorded
	decision.Reason, _ = answer.Body.Reason.(string)
	decision.Repeated = answer.Body.Repeated
	if !decision.Recorded && decision.Reason != "exempt" && c.unrecorded.isDue() {
		slog.Warn("quorate: a report was not recorded, so it is not billed; check its domain, keys and units",
			"reason", decision.Reason)
	}
	return decision, nil
}

// orOnUnavailable applies OnUnavailable if no node has decided. A cancellation stays an error,
// because the sender of an HTTP request can cause one to evade its limit.
func (c *Client) orOnUnavailable(decision Decision, err error) (Decision, error) {
	if _, ok := err.(*UnavailableError); !ok || errors.Is(err, context.Canceled) {
		return decision, err
	}
	effects := map[OnUnavailable]string{ReturnError: "fail", Deny: "are denied", Allow: "are admitted"}
	c.warn("quorate: no node decided, so requests "+effects[c.config.OnUnavailable], err)
	if c.config.OnUnavailable == ReturnError {
		return Decision{}, err
	}
	return Decision{Admitted: c.config.OnUnavailable == Allow, Unavailable: true}, nil
}

func (c *Client) warn(message string, err error) {
	if c.failures.isDue() {
		slog.Warn(message, "error", err)
	}
}

// A throttle allows one warning a minute, because a problem repeats with every request.
type throttle struct {
	warnedAt atomic.Int64 // in Unix seconds
}

func (t *throttle) isDue() bool {
	now, last := time.Now().Unix(), t.warnedAt.Load()
	return now-last >= 60 && t.warnedAt.CompareAndSwap(last, now)
}
