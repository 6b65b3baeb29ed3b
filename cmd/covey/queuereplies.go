package main

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

type queueRepliesCmd struct {
	dataFlags
	File string `arg:"" optional:"" help:"File of rules that replace the cluster's custom rules, or - for standard input. An empty file removes them."`
}

// Run replaces the cluster's rules if a file is given, and prints the rules in effect.
func (c *queueRepliesCmd) Run(ctx context.Context, io stdio) error {
	var req admin.Replies
	if c.File != "" {
		text, err := io.readFile(c.File, directory.MaxText+1)
		if err != nil {
			return err
		}
		own := string(text)
		req.Own = &own
	}
	rules, err := call[admin.Replies](ctx, c.dataFlags, admin.QueueReplies, req)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return io.json(rules)
	case *rules.Own != "":
		fmt.Fprintf(io.out, "%s\n", *rules.Own)
	}
	fmt.Fprint(io.out, rules.Known)
	return nil
}
