package quorate

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDeadlineFailsOpenButCancellationDoesNot(t *testing.T) {
	c := newClient(t, Config{OnUnavailable: Allow}, startFakeNode(t).url)
	ctx, cancel := context.WithTimeout(context.Background(), 5*fairTime)
	defer cancel()
	if d, err := c.Check(ctx, Request{}); err != nil || !d.Admitted || !d.Unavailable {
		t.Errorf("got %+v, %v", d, err)
	}
	ctx, cancel = context.WithCancel(context.Background())
	cancel()
	_, err := c.Check(ctx, Request{})
	wantUnavailable(t, err, context.Canceled, false)
}

func TestErrorNamesTheEndOfItsCallOnce(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-fake.requests; cancel() }()
	_, canceled := c.Check(ctx, Request{ExactlyOnce: true})
	c.config.Timeout = 50 * time.Millisecond
	_, late := c.Check(context.Background(), Request{ExactlyOnce: true})
	for cause, err := range map[error]error{context.Canceled: canceled, context.DeadlineExceeded: late} {
		if !errors.Is(err, cause) || strings.Count(err.Error(), cause.Error()) != 1 {
			t.Errorf("got %v", err)
		}
	}
}

func TestShortDeadlineDoesNotFailOpen(t *testing.T) {
	c := newClient(t, Config{OnUnavailable: Allow}, startFakeNode(t).url)
	for _, timeout := range []time.Duration{-time.Second, time.Millisecond, fairTime / 2} {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if d, err := c.Check(ctx, Request{}); d.Admitted || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a check with %v got %+v, %v", timeout, d, err)
		}
		if _, err := c.Reserve(ctx, Request{}, ReserveOptions{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a reservation with %v got %v", timeout, err)
		}
	}
}

func TestShortTimeoutOfTheClientFailsOpen(t *testing.T) {
	c := newClient(t, Config{OnUnavailable: Allow, Timeout: time.Millisecond}, startFakeNode(t).url)
	if d, err := c.Check(context.Background(), Request{}); err != nil || !d.Admitted {
		t.Errorf("got %+v, %v", d, err)
	}
}

func TestShortDeadlineIsFairOnceEveryNodeHasFailedByItself(t *testing.T) {
	c := newClient(t, Config{OnUnavailable: Allow}, closedURL(t), closedURL(t))
	tried := attempts{client: c, call: call{operation: OperationCheck, path: checkPath}, cause: errNotSent}
	for i, n := range slices.Clone(c.nodes.all) {
		tried.schedule = newSchedule(context.Background(), &tried.call, patience)
		tried.try(context.Background(), n, time.Now())
		tried.schedule.end = tried.schedule.start // The caller's deadline passes.
		if err := tried.unavailable(context.Background()); errors.Is(err, errShortDeadline) != (i == 0) {
			t.Errorf("after %d failures: got %v", i+1, err)
		}
	}
}

func TestAnnouncedTimeFollowsOnlyTheClientsTimeout(t *testing.T) {
	const ms = time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), ms)
	defer cancel()
	for _, c := range []struct {
		timeout    time.Duration
		repeatable bool
		want       string
	}{{4000 * ms, false, "3000ms"}, {4000 * ms, true, "1950ms"}, {1000 * ms, false, "950ms"}, {200 * ms, false, "180ms"}} {
		s := newSchedule(ctx, &call{repeatable: c.repeatable}, c.timeout)
		n := newClient(t, Config{}, closedURL(t)).nodes.all[0]
		request, _ := n.newRequest(ctx, outgoing{path: checkPath, answerBy: s.answerBy(s.start, s.start)}, s.start)
		if got := request.Header.Get("Quorate-Timeout"); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestRepeatableCheckThatFailsOpenAsksTheHealthyNodes(t *testing.T) {
	for name, c := range map[string]struct {
		second       func(*fakeRequest)
		wantAdmitted bool
	}{
		"a decision replaces the answer": {func(r *fakeRequest) { r.reply(429, denied) }, false},
		"no node is left":                {func(r *fakeRequest) { r.reply(200, failedOpen) }, true},
		"a failure keeps the answer":     {(*fakeRequest).hangUp, true},
		"a refusal keeps the answer":     {func(r *fakeRequest) { r.reply(401, "{}") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			first, second := startFakeNode(t), startFakeNode(t)
			client := newClient(t, Config{OnUnavailable: Deny}, first.url, second.url)
			client.nodes.leader = client.nodes.all[0]
			done := startRequest(context.Background(), client, Request{ExactlyOnce: true})
			receive(t, first.requests).reply(200, failedOpen)
			c.second(receive(t, second.requests))
			got := receive(t, done)
			if got.err != nil || got.Admitted != c.wantAdmitted || got.Unavailable != c.wantAdmitted || len(first.requests) > 0 {
				t.Errorf("got %+v after %d more requests", got, len(first.requests))
			}
		})
	}
}

func TestCheckThatFailsOpenAtItsAnnouncedTimeIsRepeatedSingly(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{Timeout: 6 * time.Second}, fake.url)
	check := call{operation: OperationCheck, path: checkPath, body: []byte("{}"), repeatable: true}
	tried := attempts{client: c, call: check, schedule: newSchedule(context.Background(), &check, c.config.Timeout)}
	// By the schedule, the attempt began an hour ago, and announced less than 3 s.
	start := time.Now().Add(-time.Hour)
	tried.schedule.waitEnd, tried.schedule.ownEnd, tried.schedule.end = start, start.Add(time.Second), start.Add(4*time.Hour)
	go func() { (<-fake.requests).reply(200, failedOpen) }()
	if tried.try(context.Background(), c.nodes.all[0], start) != nil || !tried.mayContinue() || !tried.hasTimedOut {
		t.Errorf("got %+v", tried)
	}
}
