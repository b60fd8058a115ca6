// Package limit is an example of gRPC interceptors that check each call with Quorate. Copy it into
// your service, and adapt it:
//
//	server := grpc.NewServer(
//		grpc.ChainUnaryInterceptor(limit.Unary(client, limit.ByPeer)),
//		grpc.ChainStreamInterceptor(limit.Stream(client, limit.ByPeer)),
//	)
package limit

import (
	"context"
	"errors"
	"net"
	"net/http"

	quorate "example.com/quorate.git/client/go"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// CountBy says what to charge for a call of a method, such as /shop.Cart/Add.
type CountBy func(ctx context.Context, method string) quorate.Request

// ByPeer counts calls by the address of their connection. Those without an IP address share one quota.
func ByPeer(ctx context.Context, _ string) quorate.Request {
	if caller, ok := peer.FromContext(ctx); ok {
		if address, ok := caller.Addr.(*net.TCPAddr); ok {
			return quorate.Request{ClientID: quorate.AddressKey(address.AddrPort().Addr(), 64)}
		}
	}
	return quorate.Request{}
}

// Unary checks each unary call.
func Unary(checker quorate.Checker, countBy CountBy) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		if err := admit(ctx, checker, countBy(ctx, info.FullMethod)); err != nil {
			return nil, err
		}
		return handler(ctx, request)
	}
}

// Stream checks each stream once, when it is opened.
func Stream(checker quorate.Checker, countBy CountBy) grpc.StreamServerInterceptor {
	return func(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		ctx := stream.Context()
		if err := admit(ctx, checker, countBy(ctx, info.FullMethod)); err != nil {
			return err
		}
		return handler(server, stream)
	}
}

// admit returns the status that ends the call, or nil. The caller chooses the deadline of ctx, but
// cannot evade the limit with a short one: that is an error even if the client fails open.
func admit(ctx context.Context, checker quorate.Checker, request quorate.Request) error {
	decision, err := checker.Check(ctx, request)
	if err != nil {
		return statusOf(ctx, err)
	}
	if err := grpc.SetHeader(ctx, quotaMetadata(decision)); err != nil {
		return err
	}
	switch {
	case decision.Admitted:
		return nil
	case decision.Unavailable:
		return status.Error(codes.Unavailable, "the quota cannot be checked now")
	}
	return status.Error(codes.ResourceExhausted, "the quota is used up")
}

// quotaMetadata returns ratelimit, ratelimit-policy and retry-after.
func quotaMetadata(decision quorate.Decision) metadata.MD {
	header, md := http.Header{}, metadata.MD{}
	decision.SetHeaders(header)
	for name, values := range header {
		md.Append(name, values...)
	}
	return md
}

// statusOf does not pass on the error's text, which names the nodes. Log it with Options.Observe.
func statusOf(ctx context.Context, err error) error {
	refused, isRefused := errors.AsType[*quorate.RefusedError](err)
	switch {
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case errors.Is(err, quorate.ErrInvalid) || isRefused && refused.Status == http.StatusBadRequest:
		return status.Error(codes.InvalidArgument, "the call cannot be counted")
	case isRefused:
		return status.Error(codes.Internal, "the quota cannot be checked")
	}
	return status.Error(codes.Unavailable, "the quota cannot be checked now")
}
