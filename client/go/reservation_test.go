package quorate

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

const held = `{"admitted":true,"limits":[],"hold":{"id":"h1","expiresInSeconds":600}}`

func TestCanceledRequestForAReservationIsRefunded(t *testing.T) {
	fake := startFakeNode(t)
	c, result := newClient(t, Config{}, fake.url), make(chan error)
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, err := c.Reserve(ctx, Request{Costs: map[string]int64{"tokens": 5}}, ReserveOptions{})
		result <- err
	}()
	first := expectPath(t, fake, "/v1/holds")
	cancel()
	wantUnavailable(t, receive(t, result), context.Canceled, true)
	again := expectPath(t, fake, "/v1/holds")
	again.reply(200, held)
	settle := expectPath(t, fake, "/v1/holds/h1/settle")
	settle.reply(200, "{}")
	if again.body != first.body || settle.body != `{"hits":0,"costs":{"tokens":0}}` {
		t.Errorf("got %s after %s, and then %s", again.body, first.body, settle.body)
	}
}

func TestRefundDoesNotWaitForQuota(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	ctx, cancel := context.WithCancel(context.Background())
	go c.Reserve(ctx, Request{}, ReserveOptions{Wait: time.Minute})
	expectPath(t, fake, holdsPath)
	cancel()
	if again := expectPath(t, fake, holdsPath); !strings.Contains(again.body, `"wait":"0h0m0s1ms"`) {
		t.Errorf("got %s", again.body)
	}
}

func TestSettlementDoesNotQueueBehindChecks(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	c.nodes.endpoints[0].pools.Load().lanes[checkLane].MaxConnsPerHost = 1
	go func() { (<-fake.requests).reply(200, held) }()
	reservation, err := c.Reserve(context.Background(), Request{Hits: 5}, ReserveOptions{})
	if err != nil {
		t.Fatal(err)
	}
	check := startCheck(context.Background(), c, "a")
	stalled := expectPath(t, fake, checkPath)
	go func() { (<-fake.requests).reply(200, `{"refunded":5}`) }()
	for range 2 {
		if settlement, err := reservation.Settle(); err != nil || settlement.Refunded != 5 {
			t.Errorf("got %+v, %v", settlement, err)
		}
	}
	stalled.admit()
	wantNoError(t, check)
}

func TestUnansweredSettlementContinuesInTheBackground(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	c.config.Timeout = 50 * time.Millisecond
	_, err := newUpkeep(c, &Request{}, time.Minute).settle(hold{ID: "h1"}, Usage{Costs: map[string]int64{"tokens": 7}})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v", err)
	}
	// One call makes one attempt, so further requests are those of the background.
	for range 3 {
		if request := expectPath(t, fake, "/v1/holds/h1/settle"); request.body != `{"costs":{"tokens":7}}` && request.body != "" {
			t.Errorf("got %s", request.body)
		}
	}
	c.Close()
	await(t, "Close has ended the repetition", func() bool { return c.insisting.Load() == 0 })
}

// A node that still waits when the time is up would count as unavailable, and Allow would admit.
func TestWaitForQuotaEndsBeforeTheDeadlineAndIsNotRestarted(t *testing.T) {
	fake := startFakeNode(t)
	c, result := newClient(t, Config{OnUnavailable: Allow}, fake.url), make(chan error)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	go func() {
		_, err := c.Reserve(ctx, Request{}, ReserveOptions{Wait: time.Minute})
		result <- err
	}()
	first := expectPath(t, fake, "/v1/holds")
	first.hangUp()
	again := expectPath(t, fake, "/v1/holds")
	again.reply(429, `{"admitted":false,"limits":[]}`)
	if first.wait() >= patience || again.wait() >= first.wait() {
		t.Errorf("the node was to wait %v, and then %v", first.wait(), again.wait())
	}
	if err := receive(t, result); !errors.As(err, new(*DeniedError)) {
		t.Errorf("got %v", err)
	}
}

func TestRenewalLeavesAFrozenNodeInTimeForTheGrantedTTL(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	c.config.Timeout = time.Hour
	// A policy's holdTimeout can shorten the TTL, and the granted time includes the wait for quota.
	go newUpkeep(c, &Request{}, time.Hour).renew(c.open, hold{"h1", 601, time.Now().Add(-600 * time.Second)})
	for range 2 {
		expectPath(t, fake, "/v1/holds/h1/renew")
	}
}

func TestWaitForQuotaLeavesTheDenialFairTime(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), fairTime+10*time.Millisecond)
	defer cancel()
	if wait := newClient(t, Config{}, closedURL(t)).waitWithin(ctx, time.Minute); wait > 10*time.Millisecond {
		t.Errorf("the node is to wait %v", wait)
	}
}
