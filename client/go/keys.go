package quorate

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
)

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
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:16])
}
