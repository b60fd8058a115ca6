package limit

import (
	"context"
	"net"
	"slices"
	"testing"

	quorate "example.com/quorate.git/client/go"
	"example.com/quorate.git/client/go/quoratetest"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
)

// serve returns the client of a limited service, which runs in memory.
func serve(t *testing.T, checker quorate.Checker) grpc_health_v1.HealthClient {
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(Unary(checker, ByPeer)), grpc.ChainStreamInterceptor(Stream(checker, ByPeer)))
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	listener := bufconn.Listen(1 << 16)
	go server.Serve(listener)
	t.Cleanup(server.Stop)

	dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
	connection, err := grpc.NewClient("passthrough:memory", grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { connection.Close() })
	return grpc_health_v1.NewHealthClient(connection)
}

func TestCallsAndStreamsShareAQuota(t *testing.T) {
	service := serve(t, &quoratetest.Fake{Decide: quoratetest.Quota(2)})
	for _, want := range []codes.Code{codes.OK, codes.ResourceExhausted} {
		var header metadata.MD
		_, err := service.Check(context.Background(), &grpc_health_v1.HealthCheckRequest{}, grpc.Header(&header))
		if status.Code(err) != want || slices.Contains(header.Get("retry-after"), "60") != (want != codes.OK) {
			t.Errorf("a call got %v with %v, want %v", err, header, want)
		}
		stream, err := service.Watch(context.Background(), &grpc_health_v1.HealthCheckRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != want {
			t.Errorf("a stream got %v, want %v", err, want)
		}
	}
}

func TestCallWithoutADecisionGetsAFittingStatus(t *testing.T) {
	for _, c := range []struct {
		decision quorate.Decision
		err      error
		want     codes.Code
	}{
		{decision: quorate.Decision{Admitted: true, Unavailable: true}, want: codes.OK},
		{decision: quorate.Decision{Unavailable: true}, want: codes.Unavailable},
		{err: &quorate.UnavailableError{Err: context.DeadlineExceeded}, want: codes.Unavailable},
		{err: quorate.ErrInvalid, want: codes.InvalidArgument},
		{err: &quorate.RefusedError{Status: 400}, want: codes.InvalidArgument},
		{err: &quorate.RefusedError{Status: 401}, want: codes.Internal},
	} {
		service := serve(t, &quoratetest.Fake{Decide: func(quorate.Request) (quorate.Decision, error) { return c.decision, c.err }})
		if _, err := service.Check(context.Background(), &grpc_health_v1.HealthCheckRequest{}); status.Code(err) != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestPeerIsCountedByItsNetwork(t *testing.T) {
	ctx := peer.NewContext(context.Background(), &peer.Peer{Addr: &net.TCPAddr{IP: net.ParseIP("2001:db8::7"), Port: 5}})
	if key := ByPeer(ctx, "").ClientID; key != "2001:db8::" {
		t.Errorf("got %q", key)
	}
}
