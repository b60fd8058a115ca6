package quorate

import (
	"context"
	"crypto/tls"
	"iter"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// Programs written against 0.4.0 may rely on all of this, so it must keep compiling. tests/go.sh
// also runs the integration tests of that release.

// Unkeyed literals break if a struct gains a field.
var (
	_ = Config{[]string{}, "", (*tls.Config)(nil), time.Second, Allow, false, false}
	_ = Request{"", []Descriptor{}, "", 0, false, map[string]int64{}, false, "", false, 0, time.Second}
	_ = ReserveOptions{time.Second, 0, time.Second}
	_ = Limit{"", "", "", 0, 0, 0, time.Time{}, new(int64), false, false}
	_ = Settlement{0, 0, 0, map[string]Settlement{}, []string{}}
	_ = EventBatch{[]Event{}, ""}
	_ = UnavailableError{false, ErrInvalid}
	_ = RefusedError{0, ""}
	_ = DeniedError{Decision{}}
	_ = MissedEventsError{""}
)

// Only comparable types can be the keys of a map.
var (
	_ map[Limit]bool
	_ map[ReserveOptions]bool
	_ map[UnavailableError]bool
	_ map[RefusedError]bool
	_ map[MissedEventsError]bool
)

// Variables and interfaces break if a function gains a parameter, even a variadic one.
var (
	_ func(Config) (*Client, error)            = New
	_ func(string) func(*http.Request) Request = ByHeader
	_ func(string) func(*http.Request) Request = ByHashedHeader
	_ func(string) string                      = HashedKey

	_ interface {
		Check(context.Context, Request) (Decision, error)
		Report(context.Context, Request) (Decision, error)
		Reserve(context.Context, Request, ReserveOptions) (*Reservation, error)
		Account(context.Context, string, Descriptor) ([]Period, error)
		Events(context.Context, string, string) iter.Seq2[EventBatch, error]
		Middleware(func(*http.Request) Request) func(http.Handler) http.Handler
		Close()
	} = (*Client)(nil)
	_ interface {
		Add(int64)
		AddCost(string, int64)
		Settle() (Settlement, error)
	} = (*Reservation)(nil)
	_ interface {
		Limits() []Limit
		Remaining(string) (int64, bool)
		SetHeaders(http.Header)
	} = Decision{}
)

// An outer middleware reads the pattern that a ServeMux has written into its own request.
func TestReleasedMiddlewarePassesOnTheSameRequest(t *testing.T) {
	fake := startFakeNode(t)
	go func() { (<-fake.requests).admit() }()
	mux, request := http.NewServeMux(), httptest.NewRequest("GET", "/items/1", nil)
	mux.Handle("/items/{id}", http.NotFoundHandler())
	newClient(t, Config{}, fake.url).Middleware(ByHeader("X-User"))(mux).ServeHTTP(httptest.NewRecorder(), request)
	if request.Pattern != "/items/{id}" {
		t.Errorf("got the pattern %q", request.Pattern)
	}
}
