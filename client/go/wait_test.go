package quorate

import (
	"context"
	"testing"
	"time"
)

func TestWaitingCallLeavesASilentNodeWhileItsNonceIsValid(t *testing.T) {
	for _, operation := range []Operation{OperationCheck, OperationReserve} {
		waiting := call{operation: operation, repeatable: true, wait: roundMax}
		s := newSchedule(context.Background(), &waiting, timeoutMax)
		if got := s.patience(s.start, s.end); got != 45*time.Second {
			t.Errorf("the attempt to %s may take %v", operation, got)
		}
	}
}

func TestReservationWaitsInRoundsOf40Seconds(t *testing.T) {
	fake := startFakeNode(t)
	go newClient(t, Config{}, fake.url).Reserve(context.Background(), Request{}, ReserveOptions{Wait: time.Minute})
	request := expectPath(t, fake, holdsPath)
	request.reply(429, denied)
	if wait := request.wait(); wait <= 0 || wait > 40*time.Second {
		t.Errorf("got %s", request.body)
	}
}

func TestEachRoundHasItsOwnNonceAndRemembersAnUncertainAttempt(t *testing.T) {
	fake, c := startWithNonce(t, Config{}, 1000)
	own, done := new(callNonce), make(chan error, 1)
	go func() {
		_, err := c.decideInRounds(context.Background(), call{
			operation: OperationCheck, path: checkPath, body: []byte("{}"), repeatable: true, nonce: own, wait: time.Hour,
		})
		done <- err
	}()
	expectNonce(t, fake, "1000").hangUp()
	expectNonce(t, fake, "1000;retry").replyWithNonce("2000", 429, `{"admitted":false,"limits":[],"retryAfterMs":1}`)
	expectNonce(t, fake, "2000").reply(200, admitted)
	wantNoError(t, done)
	if !own.mayBeChargedLate {
		t.Error("the second round has forgotten the attempt without an answer")
	}
}

func TestPauseBetweenRoundsIsShortAfterAnUncertainAttempt(t *testing.T) {
	for _, c := range []struct {
		retry            time.Duration
		mayBeChargedLate bool
		want             time.Duration
	}{{time.Hour, false, time.Hour - queueEarly}, {time.Hour, true, 30 * time.Second}, {45 * time.Second, true, 15 * time.Second}} {
		if got := pauseAfterRound(c.retry, 0, c.mayBeChargedLate); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
