package transport

import (
	"context"
	"fmt"
	"runtime/debug"

	"meridian/cluster/membership/clusterpb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// A valid certificate only lets a node connect. Every RPC also passes through the interceptors in this file, which take
// the sender from the certificate and ask Config.Admit to authorize the call before the handler runs.

type senderKey struct{}

// Sender returns the authenticated id of the node that made the current RPC, or "" if ctx does not belong to an RPC.
func Sender(ctx context.Context) string {
	info, _ := ctx.Value(senderKey{}).(authInfo)
	return info.nodeID
}

// IsForeign reports whether the current RPC comes from a node with a different Config.Identity. Such a node can only
// call Enter, the start-up handshake.
func IsForeign(ctx context.Context) bool {
	info, _ := ctx.Value(senderKey{}).(authInfo)
	return info.foreign
}

const foreignReason = "belongs to another region of this name"

// admitCall authorizes an RPC and returns a context that carries its sender.
func (t *Transport) admitCall(ctx context.Context, method string) (context.Context, error) {
	p, _ := peer.FromContext(ctx)
	if p == nil {
		return nil, status.Error(codes.Unauthenticated, "no sender")
	}
	info, ok := p.AuthInfo.(authInfo)
	if !ok || info.nodeID == "" {
		return nil, status.Error(codes.Unauthenticated, "no sender")
	}
	if info.foreign && method != clusterpb.Internode_Enter_FullMethodName {
		return nil, status.Errorf(codes.PermissionDenied, "%s %s", info.nodeID, foreignReason)
	}
	if t.cfg.Admit != nil {
		if err := t.cfg.Admit(info.nodeID, method); err != nil {
			return nil, err
		}
	}
	return context.WithValue(ctx, senderKey{}, info), nil
}

// interceptUnary authorizes a unary RPC, runs its handler with the sender in the context, and recovers from a panic in
// the handler.
func (t *Transport) interceptUnary(
	ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (resp any, err error) {
	ctx, err = t.admitCall(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	defer t.recoverPanic(info.FullMethod, &err)
	return handle(ctx, request)
}

// interceptStream authorizes a streaming RPC, runs its handler with the sender in the stream's context, and recovers
// from a panic in the handler.
func (t *Transport) interceptStream(
	server any, s grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler,
) (err error) {
	ctx, err := t.admitCall(s.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	defer t.recoverPanic(info.FullMethod, &err)
	return handle(server, admittedStream{s, ctx})
}

// admittedStream is a server stream with the context from admitCall.
type admittedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s admittedStream) Context() context.Context { return s.ctx }

// recoverPanic, when deferred, passes a handler's panic and its stack to Config.Panicked and fails the RPC. gRPC would
// let the panic end the process without a log record. If Panicked is nil, the panic continues.
func (t *Transport) recoverPanic(method string, err *error) {
	if t.cfg.Panicked == nil {
		return
	}
	if p := recover(); p != nil {
		t.cfg.Panicked(fmt.Errorf("panic in %s: %v\n%s", method, p, debug.Stack()))
		*err = status.Errorf(codes.Internal, "%s failed", method)
	}
}
