package quorate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestInvalidConfigIsRejected(t *testing.T) {
	configs := []Config{{}, {URLs: []string{"http://localhost"}, Timeout: -1}}
	for _, url := range []string{"", "localhost:20001", "ftp://a", "http://", "http://a/v1", "http://a?b", "http://a:1,http://b:2"} {
		configs = append(configs, Config{URLs: []string{url}})
	}
	for _, config := range configs {
		if _, err := New(config); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: got %v", config, err)
		}
	}
}

func TestStringsAreEncodedWithoutLossOrRejected(t *testing.T) {
	for _, id := range []string{"", `a"b`, `a\b`, "a\x00\n", "ü\u2028\ufffd<😀,"} {
		body, err := (&Request{ClientID: id}).encode(1, checkBytesMax)
		if ids, _ := (&fakeRequest{body: string(body)}).clientIDs(); err != nil || ids[0] != id {
			t.Errorf("%q: got %s, %v", id, body, err)
		}
	}
	const bad = "a\xff"
	for _, request := range []Request{
		{ClientID: bad}, {Domain: bad}, {ID: bad}, {Costs: map[string]int64{bad: 1}},
		{Descriptors: []Descriptor{{bad: "a"}}}, {Descriptors: []Descriptor{{"a": bad}}},
	} {
		if _, err := request.encode(1, checkBytesMax); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: got %v", request, err)
		}
	}
}

func TestDescriptorKeysAreSorted(t *testing.T) {
	request := Request{ClientID: "x", Descriptors: []Descriptor{{"c": "3", "a": "1", "b": "2"}, {}}, Hits: -2}
	want := `{"domain":"default","descriptors":[[{"key":"client_id","value":"x"}],` +
		`[{"key":"a","value":"1"},{"key":"b","value":"2"},{"key":"c","value":"3"}],[]],"hits":-2}`
	if body, _ := request.encode(1, checkBytesMax); string(body) != want {
		t.Errorf("got %s", body)
	}
}

func TestCheckOnAReusedConnectionIsNotReplayed(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	first := startCheck(context.Background(), c, "a")
	receive(t, fake.requests).admit()
	wantNoError(t, first)
	second := startCheck(context.Background(), c, "b")
	receive(t, fake.requests).hangUp()
	wantUnavailable(t, receive(t, second), nil, true)
}

func TestRedirectIsARefusal(t *testing.T) {
	fake := startFakeNode(t)
	result := startCheck(context.Background(), newClient(t, Config{}, fake.url), "a")
	receive(t, fake.requests).respond <- http.RedirectHandler("/elsewhere", http.StatusTemporaryRedirect).ServeHTTP
	var refused *RefusedError
	if err := receive(t, result); !errors.As(err, &refused) || refused.Status != http.StatusTemporaryRedirect {
		t.Errorf("got %v", err)
	}
}

func TestDeadlineFailsOpenButCancellationDoesNot(t *testing.T) {
	c := newClient(t, Config{OnUnavailable: Allow}, startFakeNode(t).url)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	if d, err := c.Check(ctx, Request{}); err != nil || !d.Admitted || !d.Unavailable {
		t.Errorf("got %+v, %v", d, err)
	}
	ctx, cancel = context.WithCancel(context.Background())
	cancel()
	_, err := c.Check(ctx, Request{})
	wantUnavailable(t, err, context.Canceled, false)
}

func TestMiddlewareWithoutADecisionFollowsOnUnavailable(t *testing.T) {
	const problem = `{"title": "The quota cannot be checked now", "status": 503}`
	for choice, want := range map[OnUnavailable]string{ReturnError: problem, Deny: problem, Allow: "hello"} {
		fake := startFakeNode(t)
		go func() { (<-fake.requests).reply(503, `{"error":"no decision in time"}`) }()
		limit := newClient(t, Config{OnUnavailable: choice}, fake.url).Middleware(ByHeader("X-Tenant"))
		w := httptest.NewRecorder()
		hello := func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("hello")) }
		limit(http.HandlerFunc(hello)).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		if w.Body.String() != want || (w.Code == 503) != (want == problem) {
			t.Errorf("choice %d: got %d %s", choice, w.Code, w.Body)
		}
	}
}

func TestAddressesOfANameAreNodesThatKeepTheirState(t *testing.T) {
	ns, _ := newNodes(Config{URLs: []string{"https://quorate.test:1"}})
	now, e := time.Now(), ns.endpoints[0]
	ns.resolvedAt = now // The test takes the place of the resolver.
	picks := func(want ...string) {
		t.Helper()
		var got []string
		for range want {
			n, _ := ns.pick(now)
			got = append(got, n.address)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	ns.update(e, []string{"a", "b", "c"})
	picks("a", "b", "c")
	ns.observe(ns.all[0], nil, errUnreadable)
	ns.observe(ns.all[1], &answer{role: "leader"}, nil)
	ns.update(e, []string{"c", "b", "a"})
	picks("b", "b", "b")
	ns.update(e, []string{"a", "c", "d"})
	picks("c", "c", "d", "d")
	if name := e.pools[mainLane].TLSClientConfig.ServerName; name != "quorate.test" {
		t.Errorf("certificates are verified for %q", name)
	}
}

const held = `{"admitted":true,"limits":[],"hold":{"id":"h1","expiresInSeconds":600}}`

func expectPath(t *testing.T, fake *fakeNode, path string) *fakeRequest {
	t.Helper()
	request := receive(t, fake.requests)
	if request.URL.Path != path {
		t.Fatalf("got a request for %s, want %s", request.URL, path)
	}
	return request
}

func TestCanceledRequestForAReservationIsRefunded(t *testing.T) {
	fake := startFakeNode(t)
	c, result := newClient(t, Config{}, fake.url), make(chan error)
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, err := c.Reserve(ctx, Request{Costs: map[string]int64{"tokens": 5}}, ReserveOptions{})
		result <- err
	}()
	first := expectPath(t, fake, "/v1/holds")
	cancel()
	wantUnavailable(t, receive(t, result), context.Canceled, true)
	again := expectPath(t, fake, "/v1/holds")
	again.reply(200, held)
	settle := expectPath(t, fake, "/v1/holds/h1/settle")
	settle.reply(200, "{}")
	if again.body != first.body || settle.body != `{"hits":0,"costs":{"tokens":0}}` {
		t.Errorf("got %s after %s, and then %s", again.body, first.body, settle.body)
	}
}

func TestSettlementDoesNotQueueBehindChecks(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	c.nodes.endpoints[0].pools[mainLane].MaxConnsPerHost = 1
	go func() { (<-fake.requests).reply(200, held) }()
	reservation, err := c.Reserve(context.Background(), Request{Hits: 5}, ReserveOptions{})
	if err != nil {
		t.Fatal(err)
	}
	check := startCheck(context.Background(), c, "a")
	stalled := expectPath(t, fake, checkPath)
	go func() { (<-fake.requests).reply(200, `{"refunded":5}`) }()
	for range 2 {
		if settlement, err := reservation.Settle(); err != nil || settlement.Refunded != 5 {
			t.Errorf("got %+v, %v", settlement, err)
		}
	}
	stalled.admit()
	wantNoError(t, check)
}

func TestUnansweredSettlementContinuesInTheBackground(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	c.config.Timeout = 50 * time.Millisecond
	_, err := c.settle(hold{ID: "h1"}, time.Minute, usage{Costs: map[string]int64{"tokens": 7}})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v", err)
	}
	// One call makes one attempt, so further requests are those of the background.
	for range 3 {
		if request := expectPath(t, fake, "/v1/holds/h1/settle"); request.body != `{"costs":{"tokens":7}}` && request.body != "" {
			t.Errorf("got %s", request.body)
		}
	}
	c.Close()
	await(t, "Close has ended the repetition", func() bool { return c.insisting.Load() == 0 })
}

func TestEventsWaitOnlyAfterAnEmptyBatchAndSkipUnknownTypes(t *testing.T) {
	fake := startFakeNode(t)
	c, results := newClient(t, Config{}, fake.url), make(chan string, 10)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		defer close(results)
		for batch, err := range c.Events(ctx, "shop", "c0") {
			summary, _ := json.Marshal([]any{batch.Cursor, len(batch.Events), errors.Is(err, context.Canceled)})
			results <- string(summary)
		}
	}()
	var got []string
	for _, page := range []string{
		`{"next":"c1","events":[{"type":"later","data":[2]},{"type":"dev.quorate.threshold.reached","data":{}}]}`,
		`{"next":"c2","events":[]}`,
	} {
		request := expectPath(t, fake, "/v1/events/shop")
		request.reply(200, page)
		got = append(got, request.URL.RawQuery, receive(t, results))
	}
	got = append(got, expectPath(t, fake, "/v1/events/shop").URL.RawQuery)
	cancel()
	got = append(got, receive(t, results), receive(t, results))
	want := `after=c0&wait=0h0m0s0ms ["c1",1,false] after=c1&wait=0h0m0s0ms ["c2",0,false] after=c2&wait=0h0m30s0ms ["",0,true] `
	if strings.Join(got, " ") != want {
		t.Errorf("got %s", got)
	}
}

func TestFrozenLeaderIsLeftAlsoIfItsCallersCancel(t *testing.T) {
	frozen, healthy := startFakeNode(t), startFakeNode(t)
	c := newClient(t, Config{}, frozen.url, healthy.url)
	c.nodes.leader = c.nodes.all[0]
	ctx, cancel := context.WithCancel(context.Background())
	canceled := startCheck(ctx, c, "a")
	expectPath(t, frozen, checkPath)
	time.AfterFunc(patienceMin, cancel)
	wantUnavailable(t, receive(t, canceled), context.Canceled, true)
	next := startCheck(context.Background(), c, "b")
	expectPath(t, healthy, checkPath).admit()
	wantNoError(t, next)
}

// A node that still waits when the time is up would count as unavailable, and Allow would admit.
func TestWaitForQuotaEndsBeforeTheDeadlineAndIsNotRestarted(t *testing.T) {
	fake := startFakeNode(t)
	c, result := newClient(t, Config{OnUnavailable: Allow}, fake.url), make(chan error)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	go func() {
		_, err := c.Reserve(ctx, Request{}, ReserveOptions{Wait: time.Minute})
		result <- err
	}()
	waitOf := func(request *fakeRequest) time.Duration {
		var body struct{ Wait string }
		_ = json.Unmarshal([]byte(request.body), &body)
		wait, _ := time.ParseDuration(body.Wait)
		return wait
	}
	first := expectPath(t, fake, "/v1/holds")
	first.hangUp()
	again := expectPath(t, fake, "/v1/holds")
	again.reply(429, `{"admitted":false,"limits":[]}`)
	if waitOf(first) >= patience || waitOf(again) >= waitOf(first) {
		t.Errorf("the node was to wait %v, and then %v", waitOf(first), waitOf(again))
	}
	if err := receive(t, result); !errors.As(err, new(*DeniedError)) {
		t.Errorf("got %v", err)
	}
}

func TestRenewalLeavesAFrozenNodeInTimeForTheGrantedTTL(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	c.config.Timeout = time.Hour
	// A policy's holdTimeout can shorten the TTL, and the granted time includes the wait for quota.
	go c.renew(c.open, hold{"h1", 601}, time.Hour, time.Now().Add(-600*time.Second))
	for range 2 {
		expectPath(t, fake, "/v1/holds/h1/renew")
	}
}

func TestPolicyOrNamespaceOfTheWrongFormIsRejected(t *testing.T) {
	c := newClient(t, Config{}, startFakeNode(t).url)
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // A request would end with another error.
	for _, policy := range []string{"plan", "", "/plan", "default/", "a/b/c"} {
		if _, err := c.Account(ctx, policy, nil); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "use namespace/name") {
			t.Errorf("policy %q: got %v", policy, err)
		}
	}
	for _, namespace := range []string{"", "default/plan"} {
		for _, err := range c.Events(ctx, namespace, "") {
			if !errors.Is(err, ErrInvalid) {
				t.Errorf("namespace %q: got %v", namespace, err)
			}
		}
	}
}

func TestErrorNamesTheEndOfItsCallOnce(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-fake.requests; cancel() }()
	_, canceled := c.Check(ctx, Request{ExactlyOnce: true})
	c.config.Timeout = 50 * time.Millisecond
	_, late := c.Check(context.Background(), Request{ExactlyOnce: true})
	for cause, err := range map[error]error{context.Canceled: canceled, context.DeadlineExceeded: late} {
		if !errors.Is(err, cause) || strings.Count(err.Error(), cause.Error()) != 1 {
			t.Errorf("got %v", err)
		}
	}
}

func TestLogSaysWhatBecomesOfUndecidedRequests(t *testing.T) {
	defer log.SetOutput(log.Writer()) // slog writes there by default.
	for choice, want := range map[OnUnavailable]string{ReturnError: "fail", Deny: "are denied", Allow: "are admitted"} {
		var logged bytes.Buffer
		log.SetOutput(&logged)
		ctx, cancel := context.WithTimeout(context.Background(), 0)
		_, _ = newClient(t, Config{OnUnavailable: choice}, startFakeNode(t).url).Check(ctx, Request{})
		cancel()
		log.SetOutput(io.Discard)
		if !strings.Contains(logged.String(), "no node decided, so requests "+want) {
			t.Errorf("choice %d: got %s", choice, &logged)
		}
	}
}

func TestUnrecordedReportIsLoggedOnceUnlessItIsExempt(t *testing.T) {
	defer log.SetOutput(log.Writer())
	for fields, want := range map[string]int{
		``:                                       0,
		`,"recorded":false,"reason":"exempt"`:    0,
		`,"recorded":false,"reason":"no_policy"`: 1,
	} {
		var logged bytes.Buffer
		log.SetOutput(&logged)
		node := startFakeNode(t)
		client := newClient(t, Config{}, node.url)
		client.warn("quorate: a warning of another kind", nil)
		for range 2 {
			result := make(chan error, 1)
			go func() {
				_, err := client.Report(context.Background(), Request{Hits: 1})
				result <- err
			}()
			receive(t, node.requests).reply(200, `{"admitted":true,"limits":[]`+fields+`}`)
			if err := receive(t, result); err != nil {
				t.Fatal(err)
			}
		}
		log.SetOutput(io.Discard)
		if got := strings.Count(logged.String(), "a report was not recorded"); got != want {
			t.Errorf("with %s: got %d warnings, want %d: %s", fields, got, want, &logged)
		}
	}
}
