package quorate

import (
	"cmp"
	"errors"
	"fmt"
)

// ErrInvalid matches the errors about arguments that this package rejects. Nothing was charged.
var ErrInvalid = errors.New("quorate: invalid argument")

// ErrClosed is the error of a reservation after [Client.Close], and of any new call after
// [Client.Shutdown]. Nothing was sent, and OnUnavailable does not apply.
var ErrClosed = errors.New("quorate: the client is closed")

// These are the causes of an [UnavailableError].
var (
	errNotSent       = errors.New("nothing was sent")
	errUnreadable    = errors.New("the response is not that of a Quorate node; check the URLs")
	errFailedOpen    = errors.New("the cluster has not decided")
	errOutage        = errors.New("the cluster has not decided for several seconds, so the client does not wait for it")
	errOverloaded    = errors.New("this process has too many calls in flight to tell whether the cluster is unavailable")
	errPaused        = errors.New("this process was paused or delayed for too long to tell whether the cluster is unavailable")
	errRetryRefused  = errors.New("the cluster has refused the nonce of a retry, and a newer one could charge the request twice")
	errUnconfirmed   = errors.New("the cluster has denied the request without confirming it, so it is not admitted")
	errTooLate       = errors.New("the request was delayed for so long that sending it could charge it twice")
	errStaleNonce    = errors.New("the node asked for the request again with a newer nonce, but no time was left")
	errShortDeadline = errors.New("the deadline was too short to tell whether the cluster is unavailable")
)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrInvalid}, args...)...)
}

// ErrorCode returns the stable name that a node gave for an error of [Client.WithErrorCodes], such
// as "forbidden". For an [*UnavailableError] it holds for all attempts of the call. It is "" if no
// code does, or no node sent one, as those before 0.5 never do. Newer nodes may send codes that you
// do not know.
func ErrorCode(err error) string {
	if coded, ok := errors.AsType[*codedError](err); ok {
		return coded.code
	}
	return ""
}

// commonCode returns the code that holds for two attempts, or "". Most codes promise that nothing
// was changed, which one attempt cannot promise for the other.
func commonCode(earlier, later string) string {
	switch {
	case isUncertain(later):
		return later
	case isUncertain(earlier) || earlier == later:
		return earlier
	}
	return ""
}

// isUncertain reports whether a code says that the request may have taken effect.
func isUncertain(code string) bool {
	return code == "deadline_exceeded" || code == "outcome_unknown" || code == "denial_unconfirmed" || code == "internal"
}

// A codedError adds a code to an error. A field in the exported errors would break unkeyed literals.
type codedError struct {
	error
	code string
}

func (e *codedError) Unwrap() error { return e.error }

// withCode wraps an error only for [Client.WithErrorCodes], because a wrapper breaks type assertions.
func (c *Client) withCode(err error, code string) error {
	if !c.hasErrorCodes || code == "" {
		return err
	}
	return &codedError{err, code}
}

// asUnavailable returns the [*UnavailableError] in err, or nil.
func asUnavailable(err error) *UnavailableError {
	unavailable, _ := err.(*UnavailableError) // This package never wraps one.
	return unavailable
}

// asRefused returns the [*RefusedError] in err, or nil.
func asRefused(err error) *RefusedError {
	refused, _ := errors.AsType[*RefusedError](err)
	return refused
}

// An UnavailableError means that no node answered before the timeout or the end of the context.
// If one of these ended the call, it matches context.DeadlineExceeded or context.Canceled.
type UnavailableError struct {
	MayHaveHappened bool // the request may have been charged nevertheless
	Err             error
}

func (e *UnavailableError) Error() string { return "quorate: no node answered: " + e.Err.Error() }
func (e *UnavailableError) Unwrap() error { return e.Err }

// A RefusedError means that a node rejected the request, as all others would. Nothing was charged.
type RefusedError struct {
	Status int // such as 400 for an invalid field, or 401 and 403 for the token
	Reason string
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("quorate: the request was refused with status %d: %s", e.Status, e.Reason)
}

// A DeniedError means that a reservation was denied, so nothing is reserved.
type DeniedError struct{ Decision Decision }

func (e *DeniedError) Error() string {
	return "quorate: the reservation was denied by " + cmp.Or(e.Decision.DeniedBy, "OnUnavailable")
}

// A MissedEventsError means that a cursor is too old, from before a restore, or of another namespace.
type MissedEventsError struct {
	Oldest string // the cursor before the oldest event that the nodes still have
}

func (e *MissedEventsError) Error() string {
	return "quorate: events may be missing; read the accounts to catch up, and continue after " + e.Oldest
}
