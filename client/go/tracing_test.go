package quorate

import (
	"context"
	"net/http"
	"strings"
	"testing"
)

type traceKey struct{}

func traced(traceparent string) context.Context {
	return context.WithValue(context.Background(), traceKey{}, traceparent)
}

func propagate(ctx context.Context, header http.Header) {
	if traceparent, ok := ctx.Value(traceKey{}).(string); ok {
		header.Set("traceparent", traceparent)
		header.Set("baggage", "user=alice")
	}
}

func TestOwnRequestCarriesOnlyAValidTraceContext(t *testing.T) {
	fake := startFakeNode(t)
	c := newClientWith(t, Config{}, Options{Propagate: propagate}, fake.url)
	for traceparent, want := range map[string]string{"00-1-2-01": "00-1-2-01", "a\nb": "", strings.Repeat("0", 1<<20): ""} {
		result := startCheck(traced(traceparent), c, "a")
		request := receive(t, fake.requests)
		request.admit()
		wantNoError(t, result)
		if request.Header.Get("Traceparent") != want || request.Header.Get("Baggage") != "" {
			t.Errorf("%.10q: got %.100v", traceparent, request.Header)
		}
	}
}

func TestSharedAndBackgroundRequestsCarryNoTraceContext(t *testing.T) {
	fake := startFakeNode(t)
	c := newClientWith(t, Config{OnUnavailable: Allow}, Options{Propagate: propagate}, fake.url)
	combining := &combining{T: t, fake: fake, client: c, node: c.nodes.all[0]}
	combining.stopTimer()
	combining.collectWith(traced("a"), "a")
	combining.collectWith(traced("b"), "b")
	combining.flush()
	combined := combining.expect("a", "b")
	combined.hangUp()
	probe := receive(t, fake.probes)

	go c.Reserve(traced("c"), Request{}, ReserveOptions{})
	expectPath(t, fake, holdsPath).reply(200, `{"admitted":true,"limits":[],"hold":{"id":"h1","expiresInSeconds":0.1}}`)
	for _, request := range []*fakeRequest{combined, probe, expectPath(t, fake, "/v1/holds/h1/renew")} {
		if request.Header.Get("Traceparent") != "" {
			t.Errorf("%s has %v", request.body, request.Header)
		}
	}
}
