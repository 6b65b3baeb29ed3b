package serve

import (
	"context"
	"net"
)

type clientKey struct{}

// WithClient returns a context for work that is done for the peer of c. See HungUp.
func WithClient(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, clientKey{}, From(c))
}

// HungUp reports whether the client of ctx is known to have closed its side of the connection, or
// to be unreachable. It neither blocks nor consumes input.
func HungUp(ctx context.Context) bool {
	c, _ := ctx.Value(clientKey{}).(*Conn)
	return c != nil && c.raw != nil && c.hungUp()
}
