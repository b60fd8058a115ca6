package quorate

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
)

// Middleware checks each request as countBy describes it, and sets the RateLimit headers. It answers
// with 429 if the request is denied, 400 if its key is invalid, 503 if no node decides and
// OnUnavailable is not Allow, and 500 if the nodes refuse this client, as for a wrong token.
func (c *Client) Middleware(countBy func(*http.Request) Request) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			decision, err := c.Check(r.Context(), countBy(r))
			decision.SetHeaders(w.Header())
			refused := asRefused(err)
			switch {
			case decision.Admitted:
				next.ServeHTTP(w, r)
			case err == nil && !decision.Unavailable:
				writeProblem(w, http.StatusTooManyRequests, "The quota is used up")
			case errors.Is(err, ErrInvalid) || refused != nil && refused.Status == http.StatusBadRequest:
				writeProblem(w, http.StatusBadRequest, "The request cannot be counted")
			case refused != nil:
				c.warn("quorate: requests get status 500, because the nodes refuse this client", err)
				writeProblem(w, http.StatusInternalServerError, "The quota cannot be checked")
			default:
				writeProblem(w, http.StatusServiceUnavailable, "The quota cannot be checked now")
			}
		})
	}
}

func writeProblem(w http.ResponseWriter, status int, title string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"title": %q, "status": %d}`, title, status)
}

// ByHeader counts requests by a header that is not secret. All requests without it share one quota.
func ByHeader(name string) func(*http.Request) Request {
	return func(r *http.Request) Request { return Request{ClientID: r.Header.Get(name)} }
}

// ByHashedHeader is like [ByHeader] for a secret, such as an API key: it counts by the [HashedKey].
func ByHashedHeader(name string) func(*http.Request) Request {
	return func(r *http.Request) Request { return Request{ClientID: HashedKey(r.Header.Get(name))} }
}

// HashedKey returns the first 32 hex digits of a secret's SHA-256, which the nodes may safely show.
func HashedKey(secret string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(secret)))[:32]
}
