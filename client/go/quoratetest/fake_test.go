package quoratetest_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	quorate "example.com/quorate.git/client/go"
	"example.com/quorate.git/client/go/quoratetest"
)

func TestQuotaLimitsEachClientBehindMiddleware(t *testing.T) {
	fake := &quoratetest.Fake{Decide: quoratetest.Quota(1)}
	handler := quorate.NewMiddleware(fake, quorate.ByHeader("X-User"), quorate.MiddlewareOptions{})(http.NotFoundHandler())
	for i, want := range []struct {
		user, retryAfter string
		status           int
	}{{"a", "", 404}, {"a", "60", 429}, {"b", "", 404}} {
		w, request := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		request.Header.Set("X-User", want.user)
		handler.ServeHTTP(w, request)
		if w.Code != want.status || w.Header().Get("Retry-After") != want.retryAfter || fake.Calls()[i].Request.ClientID != want.user {
			t.Errorf("%+v: got %d with %v", want, w.Code, w.Header())
		}
	}
}

func TestExhaustedQuotaDeniesAReservationButNoReport(t *testing.T) {
	fake, ctx := &quoratetest.Fake{Decide: quoratetest.Quota(3)}, context.Background()
	var denied *quorate.DeniedError
	if _, err := fake.Reserve(ctx, quorate.Request{Hits: 4}, quorate.ReserveOptions{}); !errors.As(err, &denied) {
		t.Fatalf("got %v", err)
	}
	if left, _ := denied.Decision.Remaining(""); left != 3 {
		t.Errorf("%d are left", left)
	}
	if decision, err := fake.Report(ctx, quorate.Request{Hits: 4}); err != nil || !decision.Recorded {
		t.Errorf("got %+v, %v", decision, err)
	}
}

func TestSettlementIsRecorded(t *testing.T) {
	var fake quoratetest.Fake
	estimate := quorate.Request{Costs: map[string]int64{"tokens": 10, "usd": 2}}
	reservation, _ := fake.Reserve(context.Background(), estimate, quorate.ReserveOptions{})
	reservation.AddCost("tokens", 3)
	if fake.Calls()[0].Settled != nil {
		t.Error("it is settled too early")
	}
	settlement, _ := reservation.Settle()
	if settlement.Costs["tokens"].Refunded != 7 || settlement.Costs["usd"].Charged != 2 || fake.Calls()[0].Settled.Costs["tokens"] != 3 {
		t.Errorf("got %+v and %+v", settlement, fake.Calls())
	}
}

func TestReportHasItsTimeAndCanBeLate(t *testing.T) {
	fake := &quoratetest.Fake{Decide: func(quorate.Request) (quorate.Decision, error) { return quorate.Decision{Late: true}, nil }}
	at := time.Unix(1_800_000_000, 0)
	decision, err := fake.ReportAt(context.Background(), quorate.Request{Hits: 4}, at)
	if err != nil || !decision.Late || !fake.Calls()[0].Time.Equal(at) {
		t.Errorf("got %+v, %v and %+v", decision, err, fake.Calls())
	}
}

func TestLimitCanOverflow(t *testing.T) {
	month := quorate.Limit{Policy: "test/plan", Name: "month", Limit: 10, Remaining: 7}
	packs := quorate.Limit{Policy: "test/plan", Name: "packs", Limit: 5, Remaining: 2}
	decision := quorate.Decision{}.WithLimits(month, packs).WithOverflow(month, "packs")
	if left, _ := decision.Remaining(""); left != 9 || decision.OverflowTo(month) != "packs" || decision.Limits()[0] != month {
		t.Errorf("%d are left of %+v", left, decision.Limits())
	}
}

func TestWaitAndResetAreRecorded(t *testing.T) {
	refused := errors.New("refused")
	fake := &quoratetest.Fake{Decide: quoratetest.Quota(0), OnReset: func(quorate.Request, string) error { return refused }}
	if decision, err := fake.Wait(context.Background(), quorate.Request{}, time.Hour); err != nil || decision.Admitted {
		t.Errorf("got %+v and %v", decision, err)
	}
	if _, err := fake.Reset(context.Background(), quorate.Request{}, "default/logins"); err != refused {
		t.Errorf("got %v", err)
	}
	if calls := fake.Calls(); calls[0].Wait != time.Hour || calls[1].Operation != quoratetest.OperationReset || calls[1].Policy != "default/logins" {
		t.Errorf("got %+v", calls)
	}
}
