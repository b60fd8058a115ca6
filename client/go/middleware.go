package quorate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
)

// MiddlewareOptions are the optional settings of [NewMiddleware].
type MiddlewareOptions struct {
	// Skip selects the requests that pass without a check, such as health checks.
	Skip func(*http.Request) bool

	// OnDenied writes the response to a denied request. The RateLimit headers and Retry-After are
	// already set. The default responds with status 429.
	OnDenied func(w http.ResponseWriter, r *http.Request, decision Decision)

	// OnFailure writes the response to a request that got no decision and is not admitted. The
	// default responds with this status: 400, 500 or 503.
	OnFailure func(w http.ResponseWriter, r *http.Request, status int)

	_ struct{} // Literals must name their fields, so that more can be added.
}

type middleware struct {
	checker        Checker
	countBy        func(*http.Request) Request
	options        MiddlewareOptions
	ownWarnings    warnings // for a checker that is not a client
	passesDecision bool
}

type decisionKey struct{}

// Middleware checks each request as countBy describes it, and adds to the RateLimit headers. It answers
// with 429 if the request is denied, 400 if its key is invalid, 503 if no node decides and
// OnUnavailable is not Allow, and 500 if the nodes refuse this client, as for a wrong token.
// The next handler gets the request unchanged.
func (c *Client) Middleware(countBy func(*http.Request) Request) func(http.Handler) http.Handler {
	m := &middleware{checker: c, countBy: countBy}
	return m.wrap
}

// NewMiddleware is like [Client.Middleware], but has options, also takes a fake, and passes the
// decision to the next handler; see [DecisionFromContext].
func NewMiddleware(
	checker Checker, countBy func(*http.Request) Request, options MiddlewareOptions,
) func(http.Handler) http.Handler {
	m := &middleware{checker: checker, countBy: countBy, options: options, passesDecision: true}
	return m.wrap
}

// DecisionFromContext returns the decision of the innermost [NewMiddleware] that has checked a request.
func DecisionFromContext(ctx context.Context) (decision Decision, ok bool) {
	decision, ok = ctx.Value(decisionKey{}).(Decision)
	return decision, ok
}

func (m *middleware) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.options.Skip != nil && m.options.Skip(r) {
			next.ServeHTTP(w, r)
			return
		}
		decision, err := m.checker.Check(r.Context(), m.countBy(r))
		if err != nil {
			m.fail(w, r, m.statusOf(err))
			return
		}
		decision.AddHeaders(w.Header())
		switch {
		case decision.Admitted && m.passesDecision:
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), decisionKey{}, decision)))
		case decision.Admitted:
			next.ServeHTTP(w, r)
		case decision.Unavailable:
			m.fail(w, r, http.StatusServiceUnavailable)
		case m.options.OnDenied != nil:
			m.options.OnDenied(w, r, decision)
		default:
			writeProblem(w, http.StatusTooManyRequests)
		}
	})
}

// statusOf returns the status for the error of a check, and logs what the client has not logged.
func (m *middleware) statusOf(err error) int {
	refused := asRefused(err)
	switch {
	case errors.Is(err, ErrInvalid):
		m.warnings().warn(uncountableRequest, slog.Any("error", err))
		return http.StatusBadRequest
	case refused != nil && refused.Status == http.StatusBadRequest:
		// The reason begins with the field. The rest may quote a key's value.
		field, _, _ := strings.Cut(refused.Reason, ":")
		m.warnings().warn(uncountableRequest, slog.String("field", field))
		return http.StatusBadRequest
	case refused != nil:
		m.warnings().warn(refusedClient, slog.Any("error", err))
		return http.StatusInternalServerError
	}
	return http.StatusServiceUnavailable
}

func (m *middleware) warnings() *warnings {
	if client, ok := m.checker.(*Client); ok {
		return client.warnings
	}
	return &m.ownWarnings
}

func (m *middleware) fail(w http.ResponseWriter, r *http.Request, status int) {
	if m.options.OnFailure != nil {
		m.options.OnFailure(w, r, status)
		return
	}
	writeProblem(w, status)
}

var problemTitles = map[int]string{
	http.StatusBadRequest:          "The request cannot be counted",
	http.StatusTooManyRequests:     "The quota is used up",
	http.StatusInternalServerError: "The quota cannot be checked",
	http.StatusServiceUnavailable:  "The quota cannot be checked now",
}

func writeProblem(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"title": %q, "status": %d}`, problemTitles[status], status)
}
