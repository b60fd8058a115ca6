package integration

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	quorate "example.com/quorate.git/client/go"
	"github.com/go-chi/chi/v5"
)

var hello = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "hello") })

// serve returns a function that sends a request with this X-Key, if any, to the handler's server.
func serve(t *testing.T, handler http.Handler) func(path, key string) (*http.Response, string) {
	listener, server := listen(), &http.Server{Handler: handler}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return func(path, key string) (*http.Response, string) {
		request := must(http.NewRequest("GET", "http://"+listener.Addr().String()+path, nil))
		if key != "" {
			request.Header.Set("X-Key", key)
		}
		response := must(http.DefaultClient.Do(request))
		defer response.Body.Close()
		return response, string(must(io.ReadAll(response.Body)))
	}
}

func TestMiddlewareLimitsRoutes(t *testing.T) {
	for name, route := range map[string]func(limit func(http.Handler) http.Handler) http.Handler{
		"ServeMux": func(limit func(http.Handler) http.Handler) http.Handler {
			mux := http.NewServeMux()
			mux.Handle("/limited", limit(hello))
			return mux
		},
		"chi": func(limit func(http.Handler) http.Handler) http.Handler {
			router := chi.NewRouter()
			router.Use(limit)
			router.Get("/limited", hello)
			return router
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := newClient(t, quorate.Config{}, "http://"+startNode(t, "DEFAULT_LIMIT=1/1h").data)
			get := serve(t, route(client.Middleware(quorate.ByHeader("X-Key"))))
			const denied = `{"title": "The quota is used up", "status": 429}`
			const refused = `{"title": "The request cannot be counted", "status": 400}`
			for _, want := range []struct {
				key    string
				status int
				body   string
			}{
				{"a", 200, "hello"}, {"a", 429, denied}, {"b", 200, "hello"}, {"", 200, "hello"}, {"", 429, denied},
				{strings.Repeat("x", 257), 400, refused}, {"\xff", 400, refused},
			} {
				response, body := get("/limited", want.key)
				h, isDecided := response.Header, want.status != 400
				if response.StatusCode != want.status || body != want.body ||
					(h.Get("RateLimit-Policy") == `"quorate/default/default";q=1;w=3600`) != isDecided ||
					strings.HasPrefix(h.Get("RateLimit"), `"quorate/default/default";r=0;t=`) != isDecided ||
					(h.Get("Retry-After") != "") != (want.status == 429) ||
					(h.Get("Content-Type") == "application/problem+json") != (want.status != 200) {
					t.Errorf("key %.10q: got %d %s with %v", want.key, response.StatusCode, body, h)
				}
			}
		})
	}
}

func TestHashedHeaderIsCountedByTheHashOfTheOtherClients(t *testing.T) {
	t.Parallel()
	client := newClient(t, quorate.Config{}, "http://"+startNode(t, "DEFAULT_LIMIT=5/1h").data)
	serve(t, client.Middleware(quorate.ByHashedHeader("X-Key"))(hello))("/", "sk-demo-7f3a")
	decision := must(client.Check(context.Background(), quorate.Request{ClientID: "88acab661f8405db1f1a5c65ca40a323", NoHits: true}))
	if left, _ := decision.Remaining(""); left != 4 {
		t.Errorf("%d are left", left)
	}
}

// A node hangs up on a body that is too long, which must not pass for an outage.
func TestHugeKeyIsInvalidEvenWhenFailingOpen(t *testing.T) {
	t.Parallel()
	client := newClient(t, quorate.Config{OnUnavailable: quorate.Allow}, "http://"+startPlainNode(t).data)
	ctx, long := context.Background(), quorate.Request{ClientID: strings.Repeat("x", 300<<10)}
	_, checkErr := client.Check(ctx, quorate.Request{ClientID: strings.Repeat("\x01", 1<<20)})
	_, reportErr := client.Report(ctx, long)
	_, reserveErr := client.Reserve(ctx, long, quorate.ReserveOptions{})
	for _, err := range []error{checkErr, reportErr, reserveErr} {
		if !errors.Is(err, quorate.ErrInvalid) {
			t.Errorf("got %v", err)
		}
	}
}
