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
	config    Config
	nodes     *nodes
	open      context.Context // ends with Close, and bounds all work in the background
	close     context.CancelFunc
	insisting *atomic.Int64 // goroutines in insist
	warnedAt  *atomic.Int64 // in Unix seconds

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
		config: config, nodes: nodes, open: open, close: cancel, insisting: new(atomic.Int64), warnedAt: new(atomic.Int64),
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
	return c.orOnUnavailable(c.charge(ctx, checkPath, &request, 1, checkBytesMax))
}

// Report charges what was already spent, so no limit denies it. It is repeated until a node
// confirms it, and charged once. OnUnavailable does not apply.
func (c *Client) Report(ctx context.Context, spent Request) (Decision, error) {
	spent.ExactlyOnce = true
	return c.charge(ctx, "/v1/report", &spent, 0, otherBytesMax)
}

func (c *Client) charge(ctx context.Context, path string, r *Request, defaultHits int64, bytesMax int) (Decision, error) {
	body, err := r.encode(defaultHits, bytesMax)
	if err != nil {
		return Decision{}, err
	}
	answer, err := c.do(ctx, call{path: path, body: body, repeatable: r.isRepeatable()})
	return c.readDecision(answer, err, r.hits(defaultHits))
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

// warn logs at most once a minute, because a failure repeats with every request.
func (c *Client) warn(message string, err error) {
	now, last := time.Now().Unix(), c.warnedAt.Load()
	if now-last >= 60 && c.warnedAt.CompareAndSwap(last, now) {
		slog.Warn(message, "error", err)
	}
}
