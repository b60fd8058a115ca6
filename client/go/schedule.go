package quorate

import (
	"context"
	"time"
)

const (
	// fairTime is the least time in which a healthy node can be expected to answer.
	fairTime = 100 * time.Millisecond
	// nodeTimeout is how long a node waits for a decision, unless a request announces less.
	nodeTimeout = 3 * time.Second
	// returnTripMax is the time that an announced timeout leaves for the answer to arrive.
	returnTripMax = 50 * time.Millisecond
	// A timeout that is noticed this late shows that the process was paused, or is short of CPU time.
	noticedLate = 50 * time.Millisecond
)

// A schedule divides the time of a call among its attempts.
type schedule struct {
	start         time.Time
	waitEnd       time.Time // until then a node may keep the call waiting
	ownEnd        time.Time // by the client's timeout
	end           time.Time // ownEnd, or the caller's deadline if that is earlier
	repeatable    bool
	waitsForQuota bool
}

func newSchedule(ctx context.Context, call *call, timeout time.Duration) schedule {
	if call.timeout > 0 {
		timeout = min(timeout, call.timeout)
	}
	s := schedule{start: time.Now(), repeatable: call.repeatable, waitsForQuota: call.waitsForQuota()}
	s.waitEnd = s.start.Add(call.wait)
	s.ownEnd = s.waitEnd.Add(timeout)
	s.end = s.ownEnd
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(s.end) {
		s.end = s.start.Add(deadline.Sub(s.start)) // on the monotonic clock, like the other times
	}
	return s
}

func (s *schedule) waitLeft(now time.Time) time.Duration { return max(s.waitEnd.Sub(now), 0) }

// patience returns how long an attempt may take in a call that lasts until end.
func (s *schedule) patience(now, end time.Time) time.Duration {
	left := end.Sub(now)
	if !s.repeatable {
		return left
	}
	// The other half of the time is for the next node.
	wait := s.waitLeft(now)
	patience := min(left, wait+max((left-wait)/2, fairTime))
	if s.waitsForQuota {
		return min(patience, waitingAttemptMax)
	}
	return patience
}

// requestPatience returns how long a request may take that is sent now, in an attempt that began at
// start. It gets the attempt's time anew, except for the wait, because a refused nonce costs a round trip.
func (s *schedule) requestPatience(start, now, end time.Time) time.Duration {
	besidesWait := s.patience(start, end) - s.waitLeft(start)
	return min(end.Sub(now), s.waitLeft(now)+besidesWait)
}

// answerBy returns by when a node should answer a check whose attempt began at start, or zero if it
// does so anyway. It ignores the caller's deadline, with which a caller could make a policy fail open.
func (s *schedule) answerBy(start, now time.Time) time.Time {
	patience := s.requestPatience(start, now, s.ownEnd) - s.waitLeft(now) // The node adds the wait itself.
	announced := patience - min(returnTripMax, patience/10)
	if announced >= nodeTimeout {
		return time.Time{}
	}
	return now.Add(announced)
}

// isPastCallersDeadline reports whether the caller's deadline, not the client's timeout, has passed.
func (s *schedule) isPastCallersDeadline(now time.Time) bool {
	return s.end.Before(s.ownEnd) && !now.Before(s.end)
}

// isUnfair reports whether the caller's deadline has ended the call before the nodes had a fair chance.
func (s *schedule) isUnfair(ctx context.Context, now time.Time) bool {
	hasEnded := ctx.Err() == context.DeadlineExceeded || s.isPastCallersDeadline(now)
	return hasEnded && s.end.Before(s.ownEnd) && s.end.Sub(s.start) < fairTime
}

// withNetworkDeadline is like context.WithDeadline, but does not blame the nodes for a pause of this
// process. If the deadline is noticed late, an answer may be waiting to be read, so the context lasts
// another fairTime. Its cause is the usual error of a context.
func withNetworkDeadline(ctx context.Context, end time.Time) (context.Context, context.CancelFunc) {
	strict, cancelStrict := context.WithDeadline(ctx, end)
	lenient, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(strict, func() {
		if strict.Err() == context.DeadlineExceeded && time.Since(end) >= noticedLate {
			sleep(lenient, fairTime)
		}
		cancel(strict.Err())
	})
	return lenient, func() {
		stop()
		cancelStrict()
		cancel(nil)
	}
}

// sleep waits until d has passed or ctx has ended, and reports whether ctx is still alive.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
