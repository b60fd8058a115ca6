package quorate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// patience bounds each wait of a test. It is reached only if the test fails.
const patience = 30 * time.Second

// A fakeNode hands each request to the test, which decides when and how it is answered.
type fakeNode struct {
	url      string
	requests chan *fakeRequest
	probes   chan *fakeRequest // also the requests for /health
}

type fakeRequest struct {
	*http.Request
	body    string
	respond chan http.HandlerFunc
}

// listen uses a port below those that the kernel gives to outgoing connections.
func listen(t *testing.T) net.Listener {
	for range 1000 {
		if listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", 15000+rand.IntN(17000))); err == nil {
			t.Cleanup(func() { listener.Close() })
			return listener
		}
	}
	t.Fatal("no port is free")
	return nil
}

// startFakeNode never answers a probe, unless the test takes it from probes.
func startFakeNode(t *testing.T) *fakeNode { return serveFakeNode(t, listen(t)) }

func serveFakeNode(t *testing.T, listener net.Listener) *fakeNode {
	n := &fakeNode{"http://" + listener.Addr().String(), make(chan *fakeRequest, 1000), make(chan *fakeRequest, 1000)}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		request := &fakeRequest{r, string(body), make(chan http.HandlerFunc, 1)}
		if r.URL.Path == "/health" || r.Header.Get("Quorate-Probe") == "true" {
			n.probes <- request
		} else {
			n.requests <- request
		}
		select {
		case respond := <-request.respond:
			respond(w, r)
		case <-r.Context().Done():
		}
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return n
}

func (r *fakeRequest) reply(status int, body string) {
	r.respond <- func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func (r *fakeRequest) hangUp() {
	r.respond <- func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
}

// wait returns how long the node is to wait for quota.
func (r *fakeRequest) wait() time.Duration {
	var body struct{ Wait string }
	_ = json.Unmarshal([]byte(r.body), &body)
	wait, _ := time.ParseDuration(body.Wait)
	return wait
}

// clientIDs returns whom a single or combined request charges.
func (r *fakeRequest) clientIDs() (ids []string, isCombined bool) {
	type check struct{ Descriptors [][]struct{ Value string } }
	var body struct {
		check
		Requests []check
	}
	if err := json.Unmarshal([]byte(r.body), &body); err != nil {
		panic(fmt.Sprintf("%q: %v", r.body, err))
	}
	if body.Requests == nil {
		return []string{body.Descriptors[0][0].Value}, false
	}
	for _, check := range body.Requests {
		ids = append(ids, check.Descriptors[0][0].Value)
	}
	return ids, true
}

// admit admits each check, with a limit that is named after its client.
func (r *fakeRequest) admit() {
	ids, isCombined := r.clientIDs()
	var responses []string
	for _, id := range ids {
		body := fmt.Sprintf(`{"admitted":true,"limits":[{"name":%q}]}`, id)
		if !isCombined {
			r.reply(200, body)
			return
		}
		responses = append(responses, `{"status":200,"body":`+body+`}`)
	}
	r.reply(200, `{"responses":[`+strings.Join(responses, ",")+`]}`)
}

func newClient(t *testing.T, config Config, urls ...string) *Client {
	return newClientWith(t, config, Options{}, urls...)
}

func newClientWith(t *testing.T, config Config, options Options, urls ...string) *Client {
	config.URLs, config.Timeout = urls, cmp.Or(config.Timeout, patience)
	options.Logger = cmp.Or(options.Logger, new(testLog).logger())
	c, err := NewWithOptions(config, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// closedURL returns a URL at which connections are refused.
func closedURL(t *testing.T) string {
	listener := listen(t)
	listener.Close()
	return "http://" + listener.Addr().String()
}

// A testLog keeps what a client logs.
type testLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *testLog) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *testLog) count(pattern string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(regexp.MustCompile(pattern).FindAllString(l.text.String(), -1))
}

// expect waits for lines that match, each of which must appear once.
func (l *testLog) expect(t *testing.T, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		await(t, "the log has "+pattern, func() bool { return l.count(pattern) > 0 })
		if count := l.count(pattern); count != 1 {
			t.Errorf("the log has %q %d times", pattern, count)
		}
	}
}

// A result is what a check has returned.
type result struct {
	Decision
	err error
}

func startRequest(ctx context.Context, c *Client, request Request) <-chan result {
	done := make(chan result, 1)
	go func() {
		decision, err := c.Check(ctx, request)
		done <- result{decision, err}
	}()
	return done
}

const (
	admitted   = `{"admitted":true,"limits":[]}`
	denied     = `{"admitted":false,"limits":[]}`
	failedOpen = `{"admitted":true,"limits":[],"unavailable":true}`
)

// makeOverdue lets a node have been silent for this much longer than it may.
func makeOverdue(n *node, by time.Duration) {
	since := time.Now().Add(-overdueAfter - by)
	n.silentSince.Store(&since)
}

func receive[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(patience):
		t.Fatalf("no %T arrived", value)
	}
	return value
}

func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

// startCheck returns the error of a check, which is nil only if the check got its own answer from admit.
func startCheck(ctx context.Context, c *Client, id string) <-chan error {
	result := make(chan error, 1)
	go func() {
		decision, err := c.Check(ctx, Request{ClientID: id})
		if limits := decision.Limits(); err == nil && (len(limits) != 1 || limits[0].Name != id) {
			err = fmt.Errorf("%s got the answer %+v", id, limits)
		}
		result <- err
	}()
	return result
}

func wantNoError(t *testing.T, results ...<-chan error) {
	t.Helper()
	for _, result := range results {
		if err := receive(t, result); err != nil {
			t.Error(err)
		}
	}
}

func wantUnavailable(t *testing.T, err, cause error, mayHaveHappened bool) {
	t.Helper()
	unavailable, ok := errors.AsType[*UnavailableError](err)
	if !ok || unavailable.MayHaveHappened != mayHaveHappened || cause != nil && !errors.Is(err, cause) {
		t.Errorf("got %#v (%v), want one of %v with MayHaveHappened %v", err, err, cause, mayHaveHappened)
	}
}

func expectPath(t *testing.T, fake *fakeNode, path string) *fakeRequest {
	t.Helper()
	request := receive(t, fake.requests)
	if request.URL.Path != path {
		t.Fatalf("got a request for %s, want %s", request.URL, path)
	}
	return request
}
