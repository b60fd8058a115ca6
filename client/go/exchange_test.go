package quorate

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

func TestCheckOnAReusedConnectionIsNotReplayed(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	first := startCheck(context.Background(), c, "a")
	receive(t, fake.requests).admit()
	wantNoError(t, first)
	second := startCheck(context.Background(), c, "b")
	receive(t, fake.requests).hangUp()
	wantUnavailable(t, receive(t, second), nil, true)
}

func TestRedirectIsARefusal(t *testing.T) {
	fake := startFakeNode(t)
	result := startCheck(context.Background(), newClient(t, Config{}, fake.url), "a")
	receive(t, fake.requests).respond <- http.RedirectHandler("/elsewhere", http.StatusTemporaryRedirect).ServeHTTP
	var refused *RefusedError
	if err := receive(t, result); !errors.As(err, &refused) || refused.Status != http.StatusTemporaryRedirect {
		t.Errorf("got %v", err)
	}
}

// A breakableConn fails its writes once it is broken, as a connection does that was reset while it was idle.
type breakableConn struct {
	net.Conn
	isBroken atomic.Bool
}

func (c *breakableConn) Write(data []byte) (int, error) {
	if c.isBroken.Load() {
		return 0, syscall.EPIPE
	}
	return c.Conn.Write(data)
}

func TestCheckThatWasNeverWrittenIsSentOnAnotherConnection(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url)
	e, connections := c.nodes.endpoints[0], make(chan *breakableConn, 10)
	transport := e.pools.Load().lanes[checkLane]
	transport.MaxConnsPerHost = 1
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		plain, err := e.dial(ctx, network, address)
		connection := &breakableConn{Conn: plain}
		connections <- connection
		return connection, err
	}
	for _, id := range []string{"a", "b"} {
		result := startCheck(context.Background(), c, id)
		select {
		case request := <-fake.requests:
			request.admit()
		case err := <-result:
			t.Fatal(err)
		}
		wantNoError(t, result)
		receive(t, connections).isBroken.Store(true)
	}
}

func TestOldConnectionsAreRetiredWithoutFailingARequest(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{DisableCombining: true}, fake.url)
	e, isClosed := c.nodes.endpoints[0], make(chan struct{})
	old := e.pools.Load()
	old.lanes[checkLane].IdleConnTimeout = 0
	old.lanes[checkLane].DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		plain, err := e.dial(ctx, network, address)
		return &watchedConn{plain, sync.OnceFunc(func() { close(isClosed) })}, err
	}
	first := startCheck(context.Background(), c, "a")
	inFlight := receive(t, fake.requests)

	if e.transport(checkLane, time.Now().Add(connectionAgeMax)) == old.lanes[checkLane] {
		t.Fatal("the connections are not replaced")
	}
	second := startCheck(context.Background(), c, "b")
	receive(t, fake.requests).admit()
	inFlight.admit()
	wantNoError(t, first, second)
	receive(t, isClosed)
}

type watchedConn struct {
	net.Conn
	onClose func()
}

func (c *watchedConn) Close() error {
	c.onClose()
	return c.Conn.Close()
}

func TestCheckDoesNotQueueBehindReportsAndReservations(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{Timeout: time.Hour}, fake.url)
	c.nodes.endpoints[0].pools.Load().lanes[checkLane].MaxConnsPerHost = 1
	ctx := t.Context()
	go c.Report(ctx, Request{Hits: 1})
	expectPath(t, fake, reportPath)
	go c.Reserve(ctx, Request{ID: "own"}, ReserveOptions{})
	expectPath(t, fake, holdsPath)

	check := startCheck(ctx, c, "a")
	expectPath(t, fake, checkPath).admit()
	wantNoError(t, check)
}

func TestAdjustmentWithoutRoomIsARefusal(t *testing.T) {
	fake := startFakeNode(t)
	c := newClient(t, Config{}, fake.url).WithErrorCodes()
	go func() { (<-fake.requests).reply(507, `{"error":"no room","code":"counters_full"}`) }()
	_, err := c.Adjust(context.Background(), "default/budget", Adjustment{ID: "1", Name: "monthly", Grant: 5})
	if refused := asRefused(err); refused == nil || refused.Status != 507 || ErrorCode(err) != "counters_full" {
		t.Errorf("got %v", err)
	}
}
