package quorate

import (
	"context"
	"io"
	"log/slog"
	"regexp"
	"testing"
	"time"
)

func TestEveryKindOfWarningIsLoggedOnce(t *testing.T) {
	log := &testLog{}
	w := &warnings{logger: log.logger()}
	for kind := range warningKinds {
		w.warn(kind)
		w.warn(kind)
		log.expect(t, `"quorate: `+regexp.QuoteMeta(messages[kind])+`"`)
		if messages[kind] == "" {
			t.Errorf("kind %d has no message", kind)
		}
	}
}

func TestLogSaysWhatBecomesOfUndecidedRequests(t *testing.T) {
	for choice, want := range map[OnUnavailable]string{ReturnError: "fail", Deny: "are denied", Allow: "are admitted"} {
		log := &testLog{}
		c := newClientWith(t, Config{OnUnavailable: choice, Timeout: time.Millisecond}, Options{Logger: log.logger()}, closedURL(t))
		c.Check(context.Background(), Request{})
		log.expect(t, "no node decided, so requests "+want)
	}
}

func TestStalledLoggerStallsNoCheck(t *testing.T) {
	unread, pipe := io.Pipe()
	defer unread.Close()
	fake := startFakeNode(t)
	c := newClientWith(t, Config{}, Options{Logger: slog.New(slog.NewTextHandler(pipe, nil))}, fake.url)
	done := startRequest(context.Background(), c, Request{})
	receive(t, fake.requests).reply(200, failedOpen)
	if got := receive(t, done); !got.Admitted {
		t.Errorf("got %+v", got)
	}
}

func TestUnrecordedReportIsLoggedUnlessItIsExempt(t *testing.T) {
	fake, log := startFakeNode(t), &testLog{}
	c := newClientWith(t, Config{}, Options{Logger: log.logger()}, fake.url)
	for _, fields := range []string{``, `,"recorded":false,"reason":"exempt"`, `,"recorded":false,"reason":"no_policy"`} {
		go func() { (<-fake.requests).reply(200, `{"admitted":true,"limits":[]`+fields+`}`) }()
		if _, err := c.Report(context.Background(), Request{Hits: 1}); err != nil {
			t.Fatal(err)
		}
	}
	log.expect(t, "a report was not recorded.*reason=no_policy") // An earlier warning would have throttled this one.
}

func TestMistakesOfDeferredSettlementsAreLogged(t *testing.T) {
	fake, log := startFakeNode(t), &testLog{}
	c := newClientWith(t, Config{}, Options{Logger: log.logger()}, fake.url)
	use := func(unit string, status int, settled string) {
		go func() {
			(<-fake.requests).reply(200, held)
			(<-fake.requests).reply(status, settled)
		}()
		reservation, err := c.Reserve(context.Background(), Request{Costs: map[string]int64{"tokens": 4000}}, ReserveOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer reservation.AddCost("late", 1)
		defer reservation.Settle()
		reservation.AddCost(unit, 1)
	}
	use("tokns", 200, `{"unusedCosts":["tokns"]}`)
	use("tokens", 400, `{"error":"out of bounds"}`)
	log.expect(t, `check the spelling.*\[tokns\]`, `were not counted.*\[tokens\]`, `was refused.*out of bounds.*\[tokens\]`, "counted after.*unit=late")
}
