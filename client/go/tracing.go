package quorate

import (
	"context"
	"net/http"
)

const traceHeaderBytesMax = 512

// tracing passes the caller's trace context to the nodes.
type tracing struct {
	propagate func(context.Context, http.Header) // may be nil
	warnings  *warnings
}

// inject adds the W3C trace context of ctx to header. Its values may come from a visitor of the
// service, so it drops those that would make the request fail, and thereby fail open.
func (t *tracing) inject(ctx context.Context, header http.Header) {
	if t.propagate == nil {
		return
	}
	defer t.warnings.recoverFrom(propagatorPanic)
	proposed := http.Header{}
	t.propagate(ctx, proposed)
	for _, name := range []string{"Traceparent", "Tracestate"} {
		if value := proposed.Get(name); value != "" && len(value) <= traceHeaderBytesMax && isValidInHeader(value) {
			header.Set(name, value)
		}
	}
}
