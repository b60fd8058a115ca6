package quorate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var withID = Request{ClientID: "a", ExactlyOnce: true}

func staleNonce(clusterTime any) string {
	return fmt.Sprintf(`{"code":"stale_nonce","error":"stale","nonce":%v}`, clusterTime)
}

func (r *fakeRequest) refuse(clusterTime int) { r.reply(409, staleNonce(clusterTime)) }

func (r *fakeRequest) replyWithNonce(header string, status int, body string) {
	r.respond <- func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(nonceHeader, header)
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

// giveNonce makes a nonce stay fresh, however slow the machine is.
func giveNonce(c *Client, value nonce) {
	c.nonce.mu.Lock()
	defer c.nonce.mu.Unlock()
	later := time.Now().Add(time.Hour)
	c.nonce.value, c.nonce.gotAt, c.nonce.gotAtWall = value, later, later
}

func startWithNonce(t *testing.T, config Config, value nonce) (*fakeNode, *Client) {
	fake := startFakeNode(t)
	c := newClient(t, config, fake.url)
	giveNonce(c, value)
	return fake, c
}

// expectNonce returns the next request, which must have this header; "" stands for none.
func expectNonce(t *testing.T, fake *fakeNode, want string) *fakeRequest {
	t.Helper()
	request := receive(t, fake.requests)
	if got := request.Header.Get(nonceHeader); got != want {
		t.Fatalf("got the nonce %q for %s, want %q", got, request.URL, want)
	}
	return request
}

func wantAdmitted(t *testing.T, results ...<-chan result) {
	t.Helper()
	for _, done := range results {
		if got := receive(t, done); got.err != nil || !got.Admitted || got.Unavailable {
			t.Errorf("got %+v", got)
		}
	}
}

func TestHeaderReplacesOnlyALowerNonceAndARefusalReplacesAny(t *testing.T) {
	fake, c := startWithNonce(t, Config{}, 0)
	for _, step := range []struct{ want, header string }{
		{"0", "2000"}, {"2000", "1000"}, {"2000", "soon"}, {"2000", "9007199254740992"}, {"2000", "3000"},
	} {
		done := startRequest(context.Background(), c, withID)
		expectNonce(t, fake, step.want).replyWithNonce(step.header, 200, admitted)
		wantAdmitted(t, done)
	}
	done := startRequest(context.Background(), c, withID)
	expectNonce(t, fake, "3000").replyWithNonce("4000", 409, staleNonce(500))
	expectNonce(t, fake, "500").admit()
	wantAdmitted(t, done)
	if got := c.freshNonce(); got != 500 {
		t.Errorf("the client has the nonce %d", got)
	}
}

func TestNonceIsFreshForTenSecondsByEitherClock(t *testing.T) {
	c := newClient(t, Config{}, closedURL(t))
	for _, gotAt := range []*time.Time{&c.nonce.gotAt, &c.nonce.gotAtWall} {
		giveNonce(c, 1000)
		*gotAt = time.Now().Add(-10 * time.Second)
		if got := c.freshNonce(); got != 0 {
			t.Errorf("got %d", got)
		}
	}
}

func TestRefusalWithoutANumberIsAnOrdinaryConflict(t *testing.T) {
	fake, c := startWithNonce(t, Config{}, 1000)
	for _, value := range []string{`"2000"`, "null", "-1", "1.5", "1e30"} {
		done := startRequest(context.Background(), c, withID)
		expectNonce(t, fake, "1000").reply(409, staleNonce(value))
		if err := receive(t, done).err; asRefused(err) == nil || asRefused(err).Status != 409 {
			t.Errorf("%s: got %v", value, err)
		}
	}
}

func TestOnlyChecksWithAnIDReportsAndReservationsSendTheNonce(t *testing.T) {
	ctx := context.Background()
	for name, test := range map[string]struct {
		call func(*Client)
		want string
	}{
		"plain check":  {func(c *Client) { c.Check(ctx, Request{}) }, ""},
		"read":         {func(c *Client) { c.Check(ctx, Request{NoHits: true}) }, ""},
		"settlement":   {func(c *Client) { newUpkeep(c, &Request{}, time.Minute).settle(hold{ID: "h1"}, Usage{}) }, ""},
		"own id":       {func(c *Client) { c.Check(ctx, Request{ID: "1"}) }, "1000"},
		"exactly once": {func(c *Client) { c.Check(ctx, withID) }, "1000"},
		"wait":         {func(c *Client) { c.Wait(ctx, Request{}, time.Second) }, "1000"},
		"report":       {func(c *Client) { c.Report(ctx, Request{}) }, "1000"},
		"reservation":  {func(c *Client) { c.Reserve(ctx, Request{}, ReserveOptions{}) }, "1000"},
	} {
		t.Run(name, func(t *testing.T) {
			fake, c := startWithNonce(t, Config{}, 1000)
			done := make(chan struct{})
			go func() { test.call(c); close(done) }()
			expectNonce(t, fake, test.want).reply(200, admitted)
			receive(t, done)
		})
	}
}

// collectRequest is like collect for any request, at a time when the client has this nonce.
func (c *combining) collectRequest(request Request, value nonce) <-chan result {
	waiting := func() int {
		c.node.mu.Lock()
		defer c.node.mu.Unlock()
		return c.node.collecting.waiting
	}
	giveNonce(c.client, value)
	before, done := waiting(), startRequest(context.Background(), c.client, request)
	await(c.T, "the check is collected", func() bool { return waiting() > before })
	return done
}

func TestCombinedRequestSendsTheLowestNonceOfItsChecks(t *testing.T) {
	const ok = `{"status":200,"body":` + admitted + `}`
	for _, lowest := range []nonce{0, 1000} {
		c := startCombining(t, 0)
		c.stopTimer()
		results := []<-chan result{
			c.collectRequest(withID, 2000), c.collectRequest(withID, lowest),
			c.collectRequest(Request{}, 0), c.collectRequest(withID, 3000),
		}
		c.flush()
		expectNonce(t, c.fake, fmt.Sprint(lowest)).replyWithNonce("4000", 200, `{"responses":[`+ok+","+ok+","+ok+","+ok+`]}`)
		wantAdmitted(t, results...)
		if got := c.client.freshNonce(); got != 4000 {
			t.Errorf("the client has the nonce %d", got)
		}
	}
}

func TestOnlyTheRefusedCheckOfACombinedRequestIsSentAgain(t *testing.T) {
	c := startCombining(t, 0)
	c.stopTimer()
	plain, refused := c.collectRequest(Request{}, 0), c.collectRequest(withID, 0)
	c.flush()
	expectNonce(t, c.fake, "0").reply(200, `{"responses":[{"status":200,"body":`+admitted+`},{"status":409,"body":`+staleNonce(1000)+`}]}`)
	expectNonce(t, c.fake, "1000").reply(200, admitted)
	wantAdmitted(t, plain, refused)
}

func TestNonceIsFixedOnceItMayHaveTakenEffect(t *testing.T) {
	for name, test := range map[string]struct {
		first nonce
		fail  func(*fakeRequest)
		want  string
	}{
		"no answer":     {1000, (*fakeRequest).hangUp, "1000;retry"},
		"without nonce": {0, (*fakeRequest).hangUp, "2000;retry"},
		"declined":      {1000, func(r *fakeRequest) { r.reply(503, `{"code":"not_ready"}`) }, "2000"},
	} {
		t.Run(name, func(t *testing.T) {
			fake, c := startWithNonce(t, Config{}, test.first)
			done := startRequest(context.Background(), c, withID)
			request := expectNonce(t, fake, fmt.Sprint(test.first))
			giveNonce(c, 2000)
			test.fail(request)
			expectNonce(t, fake, test.want).admit()
			wantAdmitted(t, done)
		})
	}
}

func TestRetryWithoutANonceIsNotMarked(t *testing.T) {
	fake, c := startWithNonce(t, Config{}, 0)
	done := startRequest(context.Background(), c, withID)
	expectNonce(t, fake, "0").hangUp()
	expectNonce(t, fake, "0").refuse(1000)
	expectNonce(t, fake, "1000;retry").admit()
	wantAdmitted(t, done)
}

func TestRetryIsNotCombined(t *testing.T) {
	c := startCombining(t, 0)
	c.stopTimer()
	retried := c.collectRequest(withID, 1000)
	c.flush()
	expectNonce(t, c.fake, "1000").hangUp()
	// The node is still busy, so a check would join a batch, whose header is never marked.
	expectNonce(t, c.fake, "1000;retry").admit()
	wantAdmitted(t, retried)
}

func TestRefusalOfAFixedNonceEndsTheCallWithoutFailingOpen(t *testing.T) {
	for _, clusterTime := range []int{999, 1000, 61_000} {
		fake, c := startWithNonce(t, Config{OnUnavailable: Allow}, 1000)
		done := startRequest(context.Background(), c, withID)
		expectNonce(t, fake, "1000").hangUp()
		expectNonce(t, fake, "1000;retry").refuse(clusterTime)
		got := receive(t, done)
		wantUnavailable(t, got.err, errRetryRefused, true)
		if got.Admitted || errors.Is(got.err, errOverloaded) {
			t.Errorf("at %d: got %+v", clusterTime, got)
		}
	}
}

func TestAdmissionByAPolicyIsDiscardedIfTheRetryIsRefused(t *testing.T) {
	first, second := startFakeNode(t), startFakeNode(t)
	c := newClient(t, Config{OnUnavailable: Allow}, first.url, second.url)
	c.nodes.leader = c.nodes.all[0]
	giveNonce(c, 1000)
	done := startRequest(context.Background(), c, withID)
	expectNonce(t, first, "1000").reply(200, failedOpen)
	expectNonce(t, second, "1000;retry").refuse(2000)
	wantUnavailable(t, receive(t, done).err, errRetryRefused, true)
}

func TestAdmissionByAPolicyYieldsToADecisionAfterARefusal(t *testing.T) {
	first, second := startFakeNode(t), startFakeNode(t)
	c := newClient(t, Config{}, first.url, second.url)
	c.nodes.leader = c.nodes.all[0]
	done := startRequest(context.Background(), c, withID)
	expectNonce(t, first, "0").reply(200, failedOpen)
	expectNonce(t, second, "0").refuse(2000)
	expectNonce(t, second, "2000;retry").reply(429, denied)
	if got := receive(t, done); got.err != nil || got.Admitted || got.Unavailable {
		t.Errorf("got %+v", got)
	}
}

func TestRefusalsAreFollowedAtTheSameNodeAndLeaveNoTrace(t *testing.T) {
	fake, observed := startFakeNode(t), new(atomic.Int64)
	options := Options{Observe: func(context.Context, Observation) { observed.Add(1) }}
	c := newClientWith(t, Config{OnUnavailable: Allow}, options, fake.url, closedURL(t))
	c.nodes.leader = c.nodes.all[0]
	done := startRequest(context.Background(), c, withID)
	expectNonce(t, fake, "0").refuse(1000)
	expectNonce(t, fake, "1000").refuse(100_000)
	last := expectNonce(t, fake, "100000")
	c.nodes.mu.Lock()
	if c.nodes.leader != c.nodes.all[0] || c.outage.isSuspected.Load() {
		t.Error("a refusal has counted as a failure")
	}
	c.nodes.mu.Unlock()
	last.admit()
	wantAdmitted(t, done)
	if observed.Load() != 1 {
		t.Errorf("the hook was called %d times", observed.Load())
	}
}

func TestRefusalAtTheEndOfACallIsAFailureWithoutEffect(t *testing.T) {
	fake, c := startWithNonce(t, Config{OnUnavailable: Allow}, 0)
	check := call{operation: OperationCheck, path: checkPath, body: []byte("{}"), repeatable: true, nonce: new(callNonce)}
	tried := attempts{client: c, call: check, schedule: newSchedule(context.Background(), &check, patience), cause: errNotSent}
	go func() { (<-fake.requests).refuse(1000) }()
	if tried.try(endedUnnoticed{context.Background()}, c.nodes.all[0], time.Now()) != nil || !tried.mayContinue() {
		t.Errorf("got %+v", tried)
	}
	wantUnavailable(t, tried.unavailable(context.Background()), errStaleNonce, false)
	if !c.nodes.all[0].failedAt.IsZero() || c.outage.isSuspected.Load() {
		t.Error("the refusal has counted as a failure of the node")
	}
}

// endedUnnoticed is a context whose time is over, but which interrupts no request.
type endedUnnoticed struct{ context.Context }

func (endedUnnoticed) Err() error { return context.DeadlineExceeded }

// A deniesAfterRefusal is a transport that refuses the nonce 0, and denies a check with any other. It
// runs before each answer, and can fail the request. Nothing else does, however slow the machine is.
type deniesAfterRefusal func(ctx context.Context, isResend bool) error

func (delay deniesAfterRefusal) RoundTrip(r *http.Request) (*http.Response, error) {
	isResend := r.Header.Get(nonceHeader) != "0"
	if err := delay(r.Context(), isResend); err != nil {
		return nil, err
	}
	status, body := 409, staleNonce(1000)
	if isResend {
		status, body = 429, denied
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func newAllowingClient(t *testing.T, timeout time.Duration, transport deniesAfterRefusal) *Client {
	c := newClient(t, Config{OnUnavailable: Allow, Timeout: timeout}, startFakeNode(t).url)
	c.nodes.all[0].pools.Load().lanes[checkLane].RegisterProtocol("http", transport)
	return c
}

func TestCheckIsNotAdmittedIfAPauseLeavesNoTimeAfterARefusal(t *testing.T) {
	const timeout = 10 * time.Millisecond
	c := newAllowingClient(t, timeout, func(context.Context, bool) error {
		time.Sleep(timeout + noticedLate)
		return nil
	})
	decision, err := c.Check(context.Background(), withID)
	if decision.Admitted || errors.Is(err, errOverloaded) {
		t.Errorf("got %+v, %v", decision, err)
	}
	wantUnavailable(t, err, errPaused, false)
}

func TestResendAfterARefusalMayOutlastTheFirstRequestsTime(t *testing.T) {
	const timeout, leftAtRefusal = time.Hour, 50 * time.Millisecond
	c := newAllowingClient(t, timeout, func(ctx context.Context, isResend bool) error {
		if isResend {
			sleep(ctx, leftAtRefusal+2*fairTime)
			return ctx.Err()
		}
		return nil
	})
	check := call{operation: OperationCheck, path: checkPath, body: []byte("{}"), repeatable: true, nonce: new(callNonce)}
	// The first request has half of the timeout, and its round trip has taken nearly all of that.
	start := time.Now().Add(leftAtRefusal - timeout/2)
	end := start.Add(timeout)
	tried := attempts{client: c, call: check, cause: errNotSent}
	tried.schedule = schedule{start: start, waitEnd: start, ownEnd: end, end: end, repeatable: true}
	if a := tried.try(context.Background(), c.nodes.all[0], start); a == nil || a.Status != 429 {
		t.Errorf("got %+v, because of %v", a, tried.cause)
	}
}

func TestRequestAfterARefusalAnnouncesTheAttemptsTimeAnew(t *testing.T) {
	var wait time.Duration
	check := call{operation: OperationCheck, repeatable: true, wait: 10 * time.Second}
	check.withWait = func(left time.Duration) (string, []byte) { wait = left; return checkPath, nil }
	tried := attempts{call: check, schedule: newSchedule(context.Background(), &check, 4*time.Second)}
	start := tried.schedule.start
	for _, c := range []struct{ refusedAfter, wait, announced time.Duration }{
		{4 * time.Second, 6 * time.Second, 1950 * time.Millisecond},
		{11 * time.Second, 0, 1950 * time.Millisecond},
		{13 * time.Second, 0, 950 * time.Millisecond}, // The call ends first.
	} {
		now := start.Add(c.refusedAfter)
		if announced := tried.outgoing(start, now).answerBy.Sub(now); wait != c.wait || announced != c.announced {
			t.Errorf("%+v: got the wait %v, and %v to answer", c, wait, announced)
		}
	}
}

func TestRefundKeepsTheLastNonceAndEndsWithARefusal(t *testing.T) {
	for last, want := range map[nonce]string{0: "0", 1000: "1000;retry"} {
		fake, log := startFakeNode(t), new(testLog)
		c, done := newClientWith(t, Config{}, Options{Logger: log.logger()}, fake.url), make(chan error)
		giveNonce(c, last)
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			_, err := c.Reserve(ctx, Request{}, ReserveOptions{})
			done <- err
		}()
		expectNonce(t, fake, fmt.Sprint(last))
		giveNonce(c, 2000)
		cancel()
		if err := receive(t, done); !errors.Is(err, context.Canceled) {
			t.Fatalf("got %v", err)
		}
		expectNonce(t, fake, want).hangUp()
		expectNonce(t, fake, want).refuse(3000)
		await(t, "the refund has ended", func() bool { return c.insisting.Load() == 0 })
		if len(fake.requests) > 0 || log.count(".+") > 0 {
			t.Errorf("got %d more requests, and %d lines in the log", len(fake.requests), log.count(".+"))
		}
	}
}
