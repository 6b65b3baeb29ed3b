// Package ops defines the type of an admin operation. The operations are in internal/admin/ops. The type
// stays at this path because released functions, such as control.Run, have it in their signatures.
package ops

import "context"

// An Op is the name of an operation that takes a Req and returns a Resp. The name appears on the
// admin socket and in the audit log, so it never changes.
type Op[Req, Resp any] string

// A Client sends requests to a node, as admin.Client does.
type Client interface {
	Do(ctx context.Context, name string, req, resp any) error
}

// Call runs the operation over the admin socket.
func (op Op[Req, Resp]) Call(ctx context.Context, c Client, req Req) (Resp, error) {
	var resp Resp
	err := c.Do(ctx, string(op), req, &resp)
	return resp, err
}
