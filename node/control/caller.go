package control

import (
	"context"
	"net/netip"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// A Via is the front end through which a caller was authenticated.
type Via string

// The front ends.
const (
	ViaCLI     Via = "cli"     // the admin socket
	ViaConsole Via = "console" // an account that has a role
	ViaAPI     Via = "api"     // an API token

	viaWebmail Via = "webmail" // the owner of a mailbox, who can only share it
)

// A Caller is the authenticated origin of a request. Front ends get one for each request from
// Server.AccountCaller or Server.TokenCaller, and pass it to Call with WithCaller.
type Caller struct {
	Name    string // a Unix user, an account's address or a token's name
	Role    admin.Role
	Domains []string // for admin.DomainAdmin
	Via     Via
	Remote  netip.Addr      // zero for the CLI
	Account covey.AccountID // for ViaConsole

	tokenHash string // for ViaAPI
}

type callerKey struct{}

// WithCaller returns a context in which operations are called on behalf of c.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller that WithCaller stored. The zero Caller may call nothing.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// seesInternals reports whether the caller may see internal errors, which can name files and nodes.
func seesInternals(ctx context.Context) bool {
	role := CallerOf(ctx).Role
	return role != admin.DomainAdmin && role != admin.ReadOnly
}

func callerRole(ctx context.Context) admin.Role { return CallerOf(ctx).Role }

func usesConsole(ctx context.Context) bool { return CallerOf(ctx).Via == ViaConsole }

// callerDomains returns the domains of a domain admin. Other callers are not limited.
func callerDomains(ctx context.Context) (domains []string, limited bool) {
	c := CallerOf(ctx)
	if c.Role != admin.DomainAdmin {
		return nil, false
	}
	return c.Domains, true
}
