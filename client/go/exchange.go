package quorate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"time"
)

const answerBytesMax = 16 << 20

// An outgoing is one HTTP request to one node.
type outgoing struct {
	path     string
	body     []byte // nil for a GET
	lane     lane
	mayWait  bool // the node may keep it waiting, so silence says nothing about the node
	isProbe  bool // it asks only whether the cluster decides
	hasNonce bool // nonce is sent, even if it is 0
	nonce    nonce
	isRetry  bool      // a node that denies it withdraws its id, so that a delayed attempt is not charged
	answerBy time.Time // announced to the node, unless it is zero

	// onConnection, if set, runs once a connection is ready, and may still fill the body.
	onConnection func()
	// isTooLate, if set, runs next, because the process may be paused at any time before. Nothing is
	// sent if it returns true.
	isTooLate func() bool
}

// exchange sends a request and decodes the response. Its errors are [*UnavailableError]s.
func (n *node) exchange(ctx context.Context, out outgoing) (*answer, error) {
	a, err := n.roundTrip(ctx, out)
	if err != nil {
		return nil, err
	}
	// An error may come from a proxy, so its body need not be JSON.
	if err := a.decode(); err != nil && a.Status == http.StatusOK {
		return nil, n.failure(true, errUnreadable)
	}
	return a, nil
}

// roundTrip uses no http.Client, so it follows no redirect. net/http sends a POST again only if
// none of it was written, so nothing is charged twice.
func (n *node) roundTrip(ctx context.Context, out outgoing) (*answer, error) {
	mayHaveArrived := false
	var refuse context.CancelCauseFunc
	if out.isTooLate != nil {
		ctx, refuse = context.WithCancelCause(ctx)
		defer refuse(nil)
	}
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { mayHaveArrived = false },
		GotConn: func(info httptrace.GotConnInfo) {
			mayHaveArrived = true
			if out.onConnection != nil {
				out.onConnection()
			}
			if out.isTooLate != nil && out.isTooLate() {
				mayHaveArrived = false
				refuse(errTooLate)
				info.Conn.Close() // net/http begins to write even if the context has ended.
			}
		},
	})
	now := time.Now()
	request, err := n.newRequest(ctx, out, now)
	if err != nil {
		return nil, n.failure(false, err)
	}

	if !out.mayWait {
		n.expectResponse(now)
	}
	response, err := n.transport(out.lane, now).RoundTrip(request)
	if err == nil || ctx.Err() == nil && !isTimeout(err) {
		n.endSilence()
	}
	if err != nil {
		return nil, n.failure(mayHaveArrived, cmp.Or(context.Cause(ctx), err))
	}
	defer response.Body.Close()

	// The buffer is sized in advance, because it is the largest allocation of a check.
	body := bytes.NewBuffer(make([]byte, 0, min(response.ContentLength, answerBytesMax)+bytes.MinRead))
	if _, err := body.ReadFrom(io.LimitReader(response.Body, answerBytesMax)); err != nil {
		return nil, n.failure(true, cmp.Or(context.Cause(ctx), err))
	}
	a := newAnswer(response, body.Bytes())
	if out.hasNonce {
		a.nonce = nonceIn(response.Header)
	}
	return a, nil
}

func (n *node) newRequest(ctx context.Context, out outgoing, now time.Time) (*http.Request, error) {
	method := http.MethodPost
	if out.body == nil {
		method = http.MethodGet
	}
	request, err := http.NewRequestWithContext(ctx, method, n.url.Scheme+"://"+n.address+out.path, bytes.NewReader(out.body))
	if err != nil {
		return nil, err
	}
	request.Host = n.url.Host
	request.Header.Set("Content-Type", "application/json")
	if authorization := n.credentials.authorization.Load(); authorization != nil {
		request.Header.Set("Authorization", *authorization)
	}
	if !out.answerBy.IsZero() {
		left := max(out.answerBy.Sub(now).Round(time.Millisecond), time.Millisecond)
		request.Header.Set("Quorate-Timeout", strconv.FormatInt(left.Milliseconds(), 10)+"ms")
	} else if out.path == checkPath {
		// Without the header, a node does not fail open early for a check with an id.
		request.Header.Set("Quorate-Timeout", "3000ms")
	}
	if out.hasNonce {
		value := strconv.FormatUint(uint64(out.nonce), 10)
		if out.isRetry {
			value += ";retry"
		}
		request.Header.Set(nonceHeader, value)
	}
	if out.isProbe {
		request.Header.Set("Quorate-Probe", "true")
	}
	n.tracing.inject(ctx, request.Header)
	return request, nil
}

func (n *node) failure(mayHaveHappened bool, err error) error {
	return &UnavailableError{MayHaveHappened: mayHaveHappened, Err: fmt.Errorf("%s: %w", n.address, err)}
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}
