package main

import (
	"context"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type domainKeyCmd struct {
	List   keyListCmd   `cmd:"" help:"List DKIM keys."`
	Rotate keyRotateCmd `cmd:"" help:"Create a new key. Covey starts signing with it once its DNS record is published."`
	Import keyImportCmd `cmd:"" help:"Import an existing private key."`
	Remove keyRemoveCmd `cmd:"" help:"Remove a key. A key that is still needed for signing cannot be removed."`
}

type keyListCmd struct {
	dataFlags
	Name domainName `arg:"" optional:"" help:"Domain name (default: all domains)."`
}

// Run prints a line for each key.
func (c *keyListCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.KeyList, admin.Name{Name: string(c.Name)})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	rows := make([][]string, len(list))
	for i, k := range list {
		rows[i] = []string{k.Domain, k.Selector, string(k.State), k.Made.Local().Format(time.DateTime), k.Signs.Local().Format(time.DateTime)}
	}
	return io.table("domain selector state created signs_from", rows)
}

type keyRotateCmd struct {
	dataFlags
	Name domainName `arg:"" help:"Domain name."`
}

func (c *keyRotateCmd) Run(ctx context.Context, io stdio) error {
	k, err := call(ctx, c.dataFlags, ops.KeyRotate, admin.Name{Name: string(c.Name)})
	return c.printNewKey(io, k, err)
}

type keyImportCmd struct {
	dataFlags
	Name     domainName `arg:"" help:"Domain name."`
	File     string     `arg:"" help:"File with an RSA private key in PEM format, or - for standard input."`
	Selector string     `help:"Selector of the key's existing DNS record. If omitted, a new selector is generated and the key is used once its record is published."`
}

func (c *keyImportCmd) Run(ctx context.Context, io stdio) error {
	const limit = 64 << 10
	text, err := io.readFile(c.File, limit)
	if err != nil {
		return err
	}
	k, err := call(ctx, c.dataFlags, ops.KeyImport, admin.KeyRequest{Domain: string(c.Name), Selector: c.Selector, PEM: string(text)})
	return c.printNewKey(io, k, err)
}

type keyRemoveCmd struct {
	dataFlags
	Name     domainName `arg:"" help:"Domain name."`
	Selector string     `arg:"" help:"Selector of the key, as shown by covey domain key list."`
}

func (c *keyRemoveCmd) Run(ctx context.Context, io stdio) error {
	active, err := call(ctx, c.dataFlags, ops.KeyRemove, admin.KeyRequest{Domain: string(c.Name), Selector: c.Selector})
	text := fmt.Sprintf("key %s for %s removed", c.Selector, c.Name)
	if active.Selector != "" {
		text += "; now signing with " + active.Selector
	}
	return done(io, c.dataFlags, err, text)
}

// printNewKey returns err if it is not nil, and otherwise describes the new key.
func (f dataFlags) printNewKey(io stdio, k admin.Key, err error) error {
	if err != nil {
		return err
	}
	if f.JSON {
		return io.json(k)
	}
	when := "is now used for signing"
	if k.State == admin.KeyWaits && time.Until(k.Signs) > time.Minute { // an imported key's time may be a second off
		when = "will be used once its record appears in DNS, but no later than " + k.Signs.Local().Format(time.DateTime)
	}
	_, err = fmt.Fprintf(io.out, "key %s for %s %s; to see its DNS record, run: covey domain dns %s\n", k.Selector, k.Domain, when, k.Domain)
	return err
}
