package quorate

import (
	"context"
	"testing"
)

func TestObserverGetsEachOutcomeAndItsPanicChangesNothing(t *testing.T) {
	fake, log, observed := startFakeNode(t), &testLog{}, make(chan Observation, 10)
	c := newClientWith(t, Config{OnUnavailable: Allow}, Options{Logger: log.logger(), Observe: func(_ context.Context, o Observation) {
		observed <- o
		panic("a bug")
	}}, fake.url)
	for _, want := range []struct {
		status           int
		body             string
		outcome          Outcome
		admitted, hasErr bool
	}{
		{200, admitted, OutcomeAdmitted, true, false}, {429, denied, OutcomeDenied, false, false},
		{200, failedOpen, OutcomeOpenByPolicy, true, false}, {503, "{}", OutcomeOpenByClient, true, true},
		{403, "{}", OutcomeFailed, false, true},
	} {
		done := startRequest(context.Background(), c, Request{Domain: "shop"})
		receive(t, fake.requests).reply(want.status, want.body)
		got, o := receive(t, done), receive(t, observed)
		if got.Admitted != want.admitted || o.Decision.Admitted != want.admitted || o.Outcome != want.outcome ||
			(o.Err != nil) != want.hasErr || o.Operation != OperationCheck || o.Domain != "shop" || o.Duration <= 0 {
			t.Errorf("%+v: got %+v and observed %+v", want, got, o)
		}
	}
	log.expect(t, "Observe has panicked", "admitted without a decision.*domain=shop", "policies admit requests without a decision.*domain=shop")

	go c.Reserve(context.Background(), Request{}, ReserveOptions{})
	receive(t, fake.requests).reply(429, denied)
	reserve := receive(t, observed)
	c.Report(context.Background(), Request{ID: "\xff"})
	report := receive(t, observed)
	if reserve.Operation != OperationReserve || reserve.Outcome != OutcomeDenied || report.Operation != OperationReport || report.Outcome != OutcomeFailed {
		t.Errorf("got %+v and %+v", reserve, report)
	}
}
