package quorate

import "time"

const (
	probeEvery = 250 * time.Millisecond
	// An outage is known after knownAfterMin, which is longer than an election takes, or shortly
	// before a longer Config.Timeout would end.
	knownAfterMin      = 3500 * time.Millisecond
	knownBeforeTimeout = 1500 * time.Millisecond
	// A tick that is less late than this is usual for an idle client too.
	latenessMin = 50 * time.Millisecond
	// A tick that is later than this shows that the client was suspended, and has observed nothing.
	latenessMax = 2 * time.Second
	idleMax     = time.Minute // how long probes continue without a call
)

type (
	outagePhase  string
	outageEvent  string
	outageAction string
)

const (
	phaseNormal     outagePhase = "normal"
	phaseSuspicious outagePhase = "suspicious"
	phaseKnown      outagePhase = "known"
	phaseClosed     outagePhase = "closed"

	eventCall      outageEvent = "call"    // a call that fails open begins
	eventFailure   outageEvent = "failure" // such a call got no decision, or found an overdue node
	eventAnswer    outageEvent = "answer"  // a call or a probe has shown that the cluster works
	eventTick      outageEvent = "tick"
	eventTimerLost outageEvent = "timerLost" // no more ticks or probes can be expected
	eventClose     outageEvent = "close"

	actionSetTimer outageAction = "setTimer" // deliver a tick at tickAt
	actionProbe    outageAction = "probe"
	actionLogBegan outageAction = "logBegan"
	actionLogEnded outageAction = "logEnded"
)

// An outageState is the state machine that decides when an outage is known. It has no clock, goroutine
// or I/O. All four client libraries have this machine. tests/clients/outage_states.json specifies it.
type outageState struct {
	knownAfter        time.Duration
	discountsLateness bool // the time by which ticks are late is left out of the age of a suspicion
	phase             outagePhase
	since             time.Time // when the suspicion began
	calledAt          time.Time
	tickAt            time.Time // zero without a timer, which outlives a suspicion so that short ones share it
	hasWarned         bool
}

func knownAfter(timeout time.Duration) time.Duration {
	return max(knownAfterMin, timeout-knownBeforeTimeout)
}

// admits reports whether calls that fail open are admitted without waiting.
func (s *outageState) admits(now time.Time) bool {
	return s.phase == phaseKnown && !s.wasSuspended(now)
}

func (s *outageState) wasSuspended(now time.Time) bool {
	return !s.tickAt.IsZero() && now.Sub(s.tickAt) > latenessMax
}

func (s *outageState) step(event outageEvent, now time.Time) []outageAction {
	if s.phase == phaseClosed {
		return nil
	}
	switch event {
	case eventCall:
		s.calledAt = now
	case eventFailure:
		if s.phase == phaseNormal {
			s.suspect(now)
		}
		if s.tickAt.IsZero() {
			s.tickAt = now.Add(probeEvery)
			return []outageAction{actionSetTimer}
		}
	case eventAnswer:
		s.phase = phaseNormal
		if s.hasWarned {
			s.hasWarned = false
			return []outageAction{actionLogEnded}
		}
	case eventTick:
		return s.tick(now)
	case eventTimerLost:
		s.stop(phaseNormal)
	case eventClose:
		s.stop(phaseClosed)
	}
	return nil
}

func (s *outageState) tick(now time.Time) []outageAction {
	if s.phase == phaseNormal || now.Sub(s.calledAt) >= idleMax {
		s.stop(phaseNormal)
		return nil
	}
	actions := []outageAction{actionSetTimer}
	if now.Before(s.tickAt) {
		return actions
	}
	if s.wasSuspended(now) {
		s.suspect(now)
	} else if s.discountsLateness && now.Sub(s.tickAt) >= latenessMin {
		s.since = s.since.Add(min(now.Sub(s.tickAt), now.Sub(s.since)))
	}
	age := now.Sub(s.since)
	s.tickAt = now.Add(probeEvery - age%probeEvery)
	if age >= probeEvery {
		actions = append(actions, actionProbe)
	}
	if age >= s.knownAfter {
		s.phase = phaseKnown
		if !s.hasWarned {
			s.hasWarned = true
			actions = append(actions, actionLogBegan)
		}
	}
	return actions
}

func (s *outageState) suspect(now time.Time) {
	s.since, s.phase = now, phaseSuspicious
}

func (s *outageState) stop(phase outagePhase) {
	s.phase, s.tickAt, s.hasWarned = phase, time.Time{}, false
}
