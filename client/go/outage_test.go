package quorate

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// An outageTest has a client that fails open, and has failed to get a decision from its only node.
type outageTest struct {
	*testing.T
	fake   *fakeNode
	client *Client
	log    *testLog
}

func startSuspicion(t *testing.T) *outageTest {
	t.Parallel()
	o := &outageTest{T: t, fake: startFakeNode(t), log: &testLog{}}
	o.client = newClientWith(t, Config{OnUnavailable: Allow}, Options{Logger: o.log.logger()}, o.fake.url)
	o.check("decided", 200, admitted)
	o.check("undecided", 503, `{"code":"deadline_exceeded"}`)
	if !o.isSuspected() {
		t.Fatal("nothing is suspected")
	}
	return o
}

// check makes a check, which must reach the node.
func (o *outageTest) check(domain string, status int, body string) result {
	o.Helper()
	done := startRequest(context.Background(), o.client, Request{Domain: domain})
	expectPath(o.T, o.fake, checkPath).reply(status, body)
	return receive(o.T, done)
}

func (o *outageTest) isSuspected() bool { return o.client.outage.isSuspected.Load() }
func (o *outageTest) isKnown() bool     { return o.client.outage.signal.Load().known.Err() != nil }

// change lets the test move the times of the suspicion.
func (o *outageTest) change(change func(*outageState)) {
	o.client.outage.mu.Lock()
	defer o.client.outage.mu.Unlock()
	change(&o.client.outage.state)
}

func (o *outageTest) makeKnown() {
	await(o.T, "the outage is known", func() bool {
		o.change(func(s *outageState) { s.since = time.Now().Add(-time.Hour) })
		return o.isKnown()
	})
	// The outage stays known even if the machine pauses the test.
	o.change(func(s *outageState) { s.tickAt = time.Now().Add(time.Hour) })
}

func TestKnownOutageReleasesWaitingCallsAndSendsNoNewOnes(t *testing.T) {
	o, ctx := startSuspicion(t), context.Background()
	waiting := startRequest(ctx, o.client, Request{})
	expectPath(t, o.fake, checkPath)
	reserved := make(chan error, 1)
	go func() {
		_, err := o.client.Reserve(ctx, Request{}, ReserveOptions{Wait: time.Minute})
		reserved <- err
	}()
	expectPath(t, o.fake, holdsPath)
	o.makeKnown()
	wantNoError(t, reserved)
	expectPath(t, o.fake, holdsPath).reply(200, held)
	expectPath(t, o.fake, "/v1/holds/h1/settle").reply(200, "{}")

	expired, cancel := context.WithTimeout(ctx, 0)
	defer cancel()
	for _, done := range []<-chan result{waiting, startRequest(ctx, o.client, Request{}), startRequest(expired, o.client, Request{})} {
		if got := receive(t, done); got.err != nil || !got.Admitted || !got.Unavailable {
			t.Errorf("got %+v", got)
		}
	}
	if _, err := o.client.Check(ctx, Request{ClientID: "\xff"}); !errors.Is(err, ErrInvalid) {
		t.Errorf("an invalid check got %v", err)
	}
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	_, err := o.client.Check(canceled, Request{})
	wantUnavailable(t, err, context.Canceled, false)

	go o.client.Report(ctx, Request{Hits: 1})
	expectPath(t, o.fake, reportPath).reply(200, admitted)
	o.log.expect(t, "WARN.*the cluster is unavailable", "INFO.*the cluster is available again")
	if o.check("a", 429, denied).Admitted {
		t.Error("the limit does not hold again")
	}
}

func TestProbeChargesNothingInTheLastDecidedDomain(t *testing.T) {
	o := startSuspicion(t)
	want := `{"domain":"decided","descriptors":[[{"key":"quorate-probe","value":"1"}]],"hits":0,"id":"` + o.client.outage.probeID + `"}`
	for range 2 { // The second does not wait for the first.
		if probe := receive(t, o.fake.probes); probe.body != want {
			t.Errorf("got %s", probe.body)
		}
	}
}

func TestOnlySignsOfAWorkingClusterEndTheSuspicion(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		ends   bool
	}{
		{200, admitted, true}, {401, "{}", true}, {507, `{"code":"disk_full"}`, true}, {503, `{"code":"older_members"}`, true},
		{200, failedOpen, false}, {408, "{}", false}, {503, `{"code":"overloaded"}`, false}, {200, "<html>", false},
	} {
		t.Run(fmt.Sprint(c.status, c.body), func(t *testing.T) {
			o := startSuspicion(t)
			other := startFakeNode(t) // It gets no probe but this one.
			go func() { (<-other.probes).reply(c.status, c.body) }()
			o.client.outage.probe(newClient(t, Config{}, other.url).nodes.all[0], "a")
			if o.isSuspected() == c.ends {
				t.Errorf("suspected: %v", o.isSuspected())
			}
		})
	}
}

func TestFullClusterAndRefusalRaiseNoSuspicionButFailingOpenDoes(t *testing.T) {
	o := startSuspicion(t)
	o.check("a", 507, `{"code":"counters_full"}`)
	o.check("a", 403, "{}")
	if o.isSuspected() {
		t.Error("an outage is suspected")
	}
	if o.check("a", 200, failedOpen); !o.isSuspected() {
		t.Error("no outage is suspected")
	}
}

func TestOverdueNodeRaisesASuspicionOnlyWithAllow(t *testing.T) {
	for _, choice := range []OnUnavailable{ReturnError, Deny, Allow} {
		fake := startFakeNode(t)
		c := newClient(t, Config{OnUnavailable: choice}, fake.url)
		makeOverdue(c.nodes.all[0], 0)
		startCheck(context.Background(), c, "a")
		expectPath(t, fake, checkPath)
		if isSuspected := c.outage.isSuspected.Load(); isSuspected != (choice == Allow) {
			t.Errorf("choice %d: suspected: %v", choice, isSuspected)
		}
	}
}

func TestCallAfterAPauseOfTheProcessAsksTheNodes(t *testing.T) {
	o := startSuspicion(t)
	o.makeKnown()
	o.change(func(s *outageState) { s.tickAt = time.Now().Add(-2 * latenessMax) })
	if o.check("a", 429, denied).Admitted {
		t.Error("the check was admitted")
	}
}

func TestIdleClientForgetsTheSuspicion(t *testing.T) {
	o := startSuspicion(t)
	o.change(func(s *outageState) { s.calledAt = time.Now().Add(-idleMax) })
	await(t, "it is forgotten", func() bool { return !o.isSuspected() })
}

func TestClosedClientSuspectsNothing(t *testing.T) {
	o := startSuspicion(t)
	o.makeKnown()
	o.client.Close()
	if o.check("a", 503, "{}"); o.isSuspected() {
		t.Error("an outage is suspected")
	}
}
