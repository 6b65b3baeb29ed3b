package main

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/sso"
)

type oidcCmd struct {
	Show   oidcShowCmd   `cmd:"" default:"withargs" help:"Show the provider's settings and any connection problem."`
	Set    oidcSetCmd    `cmd:"" help:"Configure the provider. The command prompts for the client secret, or reads it from standard input."`
	Remove oidcRemoveCmd `cmd:"" help:"Stop using the provider. Links to accounts are kept."`
}

type oidcShowCmd struct{ dataFlags }

// Run prints the provider's settings.
func (c *oidcShowCmd) Run(ctx context.Context, io stdio) error {
	p, err := call(ctx, c.dataFlags, ops.OIDCShow, admin.Empty{})
	switch {
	case err != nil:
		return err
	case c.JSON:
		return io.json(p)
	case p.Issuer == "":
		fmt.Fprintln(io.err, "no OpenID Connect provider is configured: see covey cluster oidc set")
		return nil
	case p.Problem != "":
		io.warn("%s", p.Problem)
	}
	return io.table("issuer client-id name", [][]string{{p.Issuer, p.ClientID, orDash(p.Name)}})
}

type oidcSetCmd struct {
	dataFlags
	Issuer   string `required:"" help:"The provider's issuer, such as https://login.example.org/realms/staff." placeholder:"URL"`
	ClientID string `required:"" name:"client-id" help:"The client ID that the provider assigned to Covey." placeholder:"ID"`
	Public   bool   `help:"Covey is registered as a public client, which has no secret."`
	Name     string `help:"The provider's name on the login button." placeholder:"TEXT"`
	CA       string `name:"ca" help:"Trust the certificates in this PEM file instead of the system's." placeholder:"FILE"`
	Untried  bool   `help:"Skip the connection check: save the settings even if this node cannot reach the provider."`
}

// Run configures the provider.
func (c *oidcSetCmd) Run(ctx context.Context, io stdio) (err error) {
	req := admin.OIDCRequest{Issuer: c.Issuer, ClientID: c.ClientID, Name: c.Name, Untried: c.Untried}
	if c.CA != "" {
		pem, err := io.readFile(c.CA, directory.MaxText+1)
		if err != nil {
			return err
		}
		req.CA = string(pem)
	}
	if !c.Public {
		if req.ClientSecret, err = readPassword(ctx, io, "Client secret: "); err != nil {
			return fmt.Errorf("client secret: %w", err)
		}
	}
	p, err := call(ctx, c.dataFlags, ops.OIDCSet, req)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return io.json(p)
	}
	fmt.Fprintf(io.out, "all nodes now offer logins through %s\nregister the redirect URI https://HOST%s with the provider, for the host of webmail and that of the console\n", p.Issuer, sso.CallbackPath)
	return nil
}

type oidcRemoveCmd struct{ dataFlags }

// Run removes the provider's settings.
func (c *oidcRemoveCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.OIDCRemove, admin.Empty{})
	return done(io, c.dataFlags, err, "the provider is no longer used; links to accounts are kept")
}

type userLinkCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
	Subject string `arg:"" help:"The user's ID at the provider (the sub claim)."`
}

// Run links the account.
func (c *userLinkCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.UserLink, admin.LinkRequest{Address: c.Address, Subject: c.Subject})
	return done(io, c.dataFlags, err, c.Address+" is linked to "+c.Subject)
}

type userUnlinkCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
	Subject string `arg:"" optional:"" help:"Remove only the link to this subject."`
}

// Run unlinks the account.
func (c *userUnlinkCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.UserUnlink, admin.LinkRequest{Address: c.Address, Subject: c.Subject})
	return done(io, c.dataFlags, err, c.Address+" is unlinked, and its sessions have ended")
}
