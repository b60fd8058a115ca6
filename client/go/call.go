package quorate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"time"
)

const (
	pauseMin       = 10 * time.Millisecond // after all nodes have failed; it doubles each time
	pauseMax       = 500 * time.Millisecond
	patienceMin    = 100 * time.Millisecond // for a node's answer, before the next node is asked
	answerBytesMax = 16 << 20
	checkBytesMax  = 1 << 20   // more than a valid check has. A node may hang up on a body that is too long
	otherBytesMax  = 255 << 10 // of a report or reservation, with room for the last fields
)

// Each lane has its own connections to a node, so that its calls never queue behind those of others.
const (
	mainLane   = iota
	upkeepLane // renewals and settlements
	waitLane   // calls that a node may keep waiting; each has a connection
)

var connectionsMax = [...]int{mainLane: 128, upkeepLane: 128, waitLane: 0}

// A call is a request that any node can answer.
type call struct {
	path       string
	body       []byte // nil for a GET
	repeatable bool   // it takes effect once, however often it arrives
	lane       int
	timeout    time.Duration // applies if it is not 0, and shorter than Config.Timeout
	wait       time.Duration // how long a node may wait before it answers
	// withWait, if set, makes path and body for the wait that is left, so that no node waits too long.
	withWait func(time.Duration) (string, []byte)
}

// do sends a call until a node answers. Its errors are [*UnavailableError]s.
func (c *Client) do(ctx context.Context, call call) (*answer, error) {
	now := time.Now()
	waitEnd := now.Add(call.wait)
	end := waitEnd.Add(min(cmp.Or(call.timeout, timeoutMax), c.config.Timeout))
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(end) {
		end = deadline
	}
	last, code, mayHaveHappened, pause := errNotSent, "", false, pauseMin
	for attempts := 1; ctx.Err() == nil && now.Before(end); attempts, now = attempts+1, time.Now() {
		if call.withWait != nil {
			call.wait = max(waitEnd.Sub(now), 0)
			call.path, call.body = call.withWait(call.wait)
		}
		patience := end.Sub(now)
		if call.repeatable { // The other half of the time is for the next node.
			patience = min(patience, call.wait+max((patience-call.wait)/2, patienceMin))
		}
		n, count := c.nodes.pick(now)
		answer, err := c.attempt(ctx, n, call, now, now.Add(patience))
		failure, hasFailed := err.(*UnavailableError)
		if !hasFailed {
			return answer, nil
		}
		if last == errNotSent || time.Now().Before(end) { // An attempt that was cut short explains little.
			last = failure.Err
		}
		if failure.MayHaveHappened {
			next := ""
			if answer != nil {
				next = answer.code()
			}
			if mayHaveHappened {
				next = commonCode(code, next)
			}
			code, mayHaveHappened = next, true
		}
		if mayHaveHappened && !call.repeatable {
			return nil, &UnavailableError{true, c.withCode(failure.Err, code)}
		}
		if attempts%count == 0 {
			sleep(ctx, min(pause, time.Until(end)))
			pause = min(2*pause, pauseMax)
		}
	}
	if cause := cmp.Or(ctx.Err(), context.DeadlineExceeded); !errors.Is(last, cause) {
		last = fmt.Errorf("%w; %w", last, cause)
	}
	return nil, &UnavailableError{mayHaveHappened, c.withCode(last, code)}
}

// attempt sends a call to one node. For a server error it returns both the answer and an error.
func (c *Client) attempt(ctx context.Context, n *node, call call, start, end time.Time) (a *answer, err error) {
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	if call.path == checkPath && !c.config.DisableCombining {
		a, err = n.combine(ctx, call)
	} else {
		a, err = n.exchange(ctx, call, func() {})
	}
	if err == nil && a.Status >= http.StatusInternalServerError {
		err = n.failure(true, errors.New(a.refusal().Reason))
	}
	// A late cancellation counts as a failure, or impatient callers would never leave a frozen node.
	if !errors.Is(err, context.Canceled) || time.Since(start) >= call.wait+patienceMin {
		c.nodes.observe(n, a, err)
	}
	return a, err
}

// fetch repeats a call until a node answers, and decodes the body into result. A status other than
// 200 is an error.
func (c *Client) fetch(ctx context.Context, call call, result any) error {
	call.repeatable = true
	a, err := c.do(ctx, call)
	if err != nil {
		return err
	} else if err = json.Unmarshal(a.raw, result); a.Status != http.StatusOK {
		return c.withCode(a.refusal(), a.code())
	} else if err != nil {
		return &UnavailableError{true, errUnreadable}
	}
	return nil
}

// sleep returns when d has passed or ctx has ended.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// An endpoint is one of Config.URLs with its connections.
type endpoint struct {
	url    *url.URL
	header http.Header // shared by all requests, and never modified
	pools  [len(connectionsMax)]*http.Transport
}

func newEndpoint(rawURL string, config Config) (*endpoint, error) {
	u, err := url.Parse(rawURL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
		u.Scheme+"://"+u.Host != strings.TrimSuffix(rawURL, "/") {
		return nil, invalid("URLs: %q is not the URL of a node; use http://HOST:PORT or https://HOST:PORT", rawURL)
	}
	e := &endpoint{url: u, header: http.Header{"Content-Type": {"application/json"}}}
	if config.Token != "" {
		e.header.Set("Authorization", "Bearer "+strings.TrimSpace(config.Token))
	}
	// Certificates are for the name, also when a request goes to one of its addresses. HTTP/1.1 has
	// one request on a connection, which makes connectionsMax the bound of requests in flight.
	secure := cmp.Or(config.TLS, &tls.Config{}).Clone()
	secure.ServerName, secure.NextProtos = cmp.Or(secure.ServerName, u.Hostname()), nil
	for lane, connections := range connectionsMax {
		e.pools[lane] = &http.Transport{
			DialContext:         (&net.Dialer{Timeout: min(time.Second, config.Timeout/2)}).DialContext,
			TLSClientConfig:     secure,
			TLSHandshakeTimeout: config.Timeout / 2,
			MaxConnsPerHost:     connections,
			MaxIdleConnsPerHost: connections,
			IdleConnTimeout:     time.Minute, // Nodes close theirs after 10 minutes.
			DisableCompression:  true,
		}
	}
	return e, nil
}

// exchange sends one HTTP request, and runs beforeWrite once it has a connection. Its errors are
// [*UnavailableError]s. Without an http.Client it follows no redirect, and without GetBody
// net/http never replays a POST.
func (n *node) exchange(ctx context.Context, call call, beforeWrite func()) (*answer, error) {
	isConnected := false
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		isConnected = true
		beforeWrite()
	}})
	method, target := http.MethodPost, n.url.Scheme+"://"+n.address+call.path
	if call.body == nil {
		method = http.MethodGet
	}
	if call.wait > 0 {
		call.lane = waitLane
	}
	request, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(call.body))
	if err != nil {
		return nil, n.failure(false, err)
	}
	request.Host, request.Header, request.GetBody = n.url.Host, n.header, nil
	response, err := n.pools[call.lane].RoundTrip(request)
	if err != nil {
		return nil, n.failure(isConnected, cmp.Or(ctx.Err(), err))
	}
	defer response.Body.Close()
	// raw and Responses are sized in advance, because they are the largest allocations of a check.
	raw := bytes.NewBuffer(make([]byte, 0, min(response.ContentLength, answerBytesMax)+bytes.MinRead))
	if _, err := raw.ReadFrom(io.LimitReader(response.Body, answerBytesMax)); err != nil {
		return nil, n.failure(true, cmp.Or(ctx.Err(), err))
	}
	h := response.Header
	a := &answer{Status: response.StatusCode, role: h.Get("Quorate-Role"), raw: raw.Bytes()}
	a.Headers = quotaHeaders{h.Get("Ratelimit-Policy"), h.Get("Ratelimit"), h.Get("Retry-After")}
	a.Body.Responses = make([]answer, 0, min(bytes.Count(a.raw, []byte(`"status":`)), batchChecksMax))
	if json.Unmarshal(a.raw, &a.Body) != nil && a.Status == http.StatusOK {
		return nil, n.failure(true, errUnreadable)
	}
	return a, nil
}

func (n *node) failure(mayHaveHappened bool, err error) error {
	return &UnavailableError{mayHaveHappened, fmt.Errorf("%s: %w", n.address, err)}
}
