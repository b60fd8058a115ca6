package quorate

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// What released programs rely on, and tests/library-apis.sh cannot see in the declarations.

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
