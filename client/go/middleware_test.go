package quorate

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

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

func TestMiddlewareThatFailsOpenAdmitsNothingThatNodesRefuse(t *testing.T) {
	node := startFakeNode(t)
	c := newClient(t, Config{OnUnavailable: Allow}, node.url).WithErrorCodes()
	handler := c.Middleware(ByHeader("X-User"))(http.NotFoundHandler())
	for fromNode, want := range map[int]int{400: 400, 401: 500, 403: 500, 404: 500} {
		status := make(chan int, 1)
		go func() {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			status <- w.Code
		}()
		receive(t, node.requests).reply(fromNode, `{"error":"no","code":"any"}`)
		if got := receive(t, status); got != want {
			t.Errorf("got status %d after the node's %d, want %d", got, fromNode, want)
		}
	}
}

type checkerFunc func(Request) (Decision, error)

func (f checkerFunc) Check(_ context.Context, request Request) (Decision, error) { return f(request) }

func TestMiddlewaresInARowListAllLimits(t *testing.T) {
	fake := startFakeNode(t)
	go func() {
		for _, name := range []string{`"outer"`, `"inner"`} {
			(<-fake.requests).respond <- func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("RateLimit-Policy", name+";q=5")
				w.Header().Set("RateLimit", name+";r=4")
				io.WriteString(w, admitted)
			}
		}
	}()
	limit, w := newClient(t, Config{}, fake.url).Middleware(ByHeader("X-User")), httptest.NewRecorder()
	limit(limit(http.NotFoundHandler())).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	if h := w.Header(); h.Get("RateLimit") != `"outer";r=4, "inner";r=4` || h.Get("RateLimit-Policy") != `"outer";q=5, "inner";q=5` {
		t.Errorf("got %v", h)
	}
}

func TestMiddlewareOptionsSkipDenyFailAndPassTheDecision(t *testing.T) {
	checker := checkerFunc(func(request Request) (Decision, error) {
		if request.ClientID == "/broken" {
			return Decision{}, ErrClosed
		}
		return Decision{Admitted: request.ClientID == "/admitted", Granted: 7, DeniedBy: "a/b/c"}, nil
	})
	byPath := func(r *http.Request) Request { return Request{ClientID: r.URL.Path} }
	handler := NewMiddleware(checker, byPath, MiddlewareOptions{
		Skip:      func(r *http.Request) bool { return r.URL.Path == "/skipped" },
		OnDenied:  func(w http.ResponseWriter, _ *http.Request, d Decision) { fmt.Fprint(w, d.DeniedBy) },
		OnFailure: func(w http.ResponseWriter, _ *http.Request, status int) { fmt.Fprint(w, status) },
	})(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		decision, ok := DecisionFromContext(r.Context())
		fmt.Fprint(w, decision.Granted, ok)
	}))
	for path, want := range map[string]string{"/admitted": "7 true", "/skipped": "0 false", "/denied": "a/b/c", "/broken": "503"} {
		w := httptest.NewRecorder()
		if handler.ServeHTTP(w, httptest.NewRequest("GET", path, nil)); w.Body.String() != want {
			t.Errorf("%s: got %s", path, w.Body)
		}
	}
}

func TestMiddlewareLogsA400WithoutTheKey(t *testing.T) {
	fake, log := startFakeNode(t), &testLog{}
	c := newClientWith(t, Config{}, Options{Logger: log.logger()}, fake.url)
	go func() { (<-fake.requests).reply(400, `{"error":"descriptors[0][0].value: hunter2 is too long"}`) }()
	c.Middleware(ByHeader("X-User"))(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	log.expect(t, `status 400.*field=descriptors\[0\]\[0\].value\n`)
}
