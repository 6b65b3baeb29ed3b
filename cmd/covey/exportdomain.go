package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/covey-mail/covey/cmd/covey/internal/domainexport"
)

// namesDomain reports whether the first argument is a domain rather than an account.
func (c *exportCmd) namesDomain() bool {
	return !strings.Contains(c.Address, "@") && !strings.HasPrefix(c.Address, "id:")
}

func (c *exportCmd) exportDomain(ctx context.Context, io stdio) error {
	if c.Folder != "" {
		return usageError("--folder applies only to the export of one account")
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	r, err := domainexport.Run(ctx, domainexport.Config{
		Client: client, Domain: strings.TrimSuffix(c.Address, "."), Path: c.Path, Format: c.format(),
		Omitted: func(line string) { io.warn("not exported: %s", oneLine(line)) },
		Exported: func(address string, messages int) {
			if !c.JSON {
				fmt.Fprintf(io.out, "%s: %s\n", address, plural(messages, "message"))
			}
		},
	})
	if err != nil {
		return err
	}
	if c.JSON {
		err = io.json(r)
	} else {
		fmt.Fprintf(io.out, "exported %s, %s and %s of %s to %s\n", plural(r.Accounts-r.Incomplete, "account"), aliasCount(int64(r.Aliases)), plural(r.Messages, "message"), r.Domain, c.Path)
		fmt.Fprintf(io.out, "the export omits:\n  %s\n", strings.Join(r.Omitted, "\n  "))
		_, err = fmt.Fprintf(io.out, "to import it into another Covey, run these commands in %s:\n  %s\n", c.Path, strings.Join(r.Commands, "\n  "))
	}
	if err == nil && r.Incomplete > 0 {
		err = fmt.Errorf("the export of %s is incomplete: see omitted.txt, and run the same command again, or export those accounts by address", plural(r.Incomplete, "account"))
	}
	return err
}
