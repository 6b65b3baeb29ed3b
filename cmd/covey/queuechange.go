package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

// queueChange is what the commands have in common that change mail to other servers.
type queueChange struct {
	dataFlags
	outgoingFilter
	All bool `help:"All mail to other servers."`
}

type (
	queueRetryCmd    struct{ queueChange }
	queueHoldCmd     struct{ queueChange }
	queueReleaseCmd  struct{ queueChange }
	queueWithdrawCmd struct{ queueChange }
	queueRemoveCmd   struct {
		queueChange
		NoReport bool `help:"Do not tell the senders."`
		Yes      bool `help:"Do not ask, however many they are."`
	}
)

// Run has mail sent now.
func (c *queueRetryCmd) Run(ctx context.Context, io stdio) error {
	return c.change(ctx, io, c.request(admin.RetryOutgoing), "to be sent now")
}

// Run has mail wait until it is released.
func (c *queueHoldCmd) Run(ctx context.Context, io stdio) error {
	return c.change(ctx, io, c.request(admin.HoldOutgoing), "held")
}

// Run ends what hold began.
func (c *queueReleaseCmd) Run(ctx context.Context, io stdio) error {
	return c.change(ctx, io, c.request(admin.ReleaseOutgoing), "released")
}

// Run takes mail back into drafts.
func (c *queueWithdrawCmd) Run(ctx context.Context, io stdio) error {
	return c.change(ctx, io, c.request(admin.WithdrawOutgoing), "back in the senders' Drafts")
}

// Run gives mail up.
func (c *queueRemoveCmd) Run(ctx context.Context, io stdio) error {
	req, text := c.request(admin.BounceOutgoing), "removed; their senders are told"
	if c.NoReport {
		req.Change, text = admin.DropOutgoing, "removed"
	}
	if len(c.IDs) == 0 && req.Until.IsZero() {
		req.Until = time.Now() // what comes while the operator is asked was not counted
	}
	if !c.Yes && c.check() == nil {
		if err := c.confirm(ctx, io, req); err != nil {
			return err
		}
	}
	return c.change(ctx, io, req, text)
}

// confirm has the operator say yes if more than one message is meant.
func (c *queueRemoveCmd) confirm(ctx context.Context, io stdio, req admin.OutgoingRequest) error {
	const most = 100_000 // that are counted
	req.Change = ""
	w, err := walkOutgoing(ctx, c.dataFlags, req)
	if err != nil {
		return err
	}
	defer w.client.Close()
	t, err := w.count(ctx, most, func(*admin.Outgoing) {})
	if err != nil || t.messages <= 1 {
		return err
	}
	about := t.String()
	if t.messages > most {
		about = "more than " + about
	}
	return io.confirm(ctx, "This gives up "+about+".")
}

// check refuses a command that does not say what it is about.
func (c *queueChange) check() error {
	if c.All == c.narrow() {
		return errors.New("say which mail is meant: ids of deliveries, --to, --from, --since, --until; or --all alone")
	}
	return nil
}

// change does something with the mail that is meant, and tells with how much.
func (c *queueChange) change(ctx context.Context, io stdio, req admin.OutgoingRequest, text string) error {
	if err := c.check(); err != nil {
		return err
	}
	w, err := walkOutgoing(ctx, c.dataFlags, req)
	if err != nil {
		return err
	}
	defer w.client.Close()
	same, warned := slices.Clone(c.IDs), false
	t, err := w.count(ctx, math.MaxInt, func(m *admin.Outgoing) {
		same = slices.DeleteFunc(same, func(id string) bool { return id == m.Delivery })
		// A retry reports a recipient that was being sent to only if it overrode a dead node's claim.
		i := slices.IndexFunc(m.Recipients, func(r admin.OutgoingRecipient) bool { return r.State == "sending" })
		if req.Change == admin.RetryOutgoing && i >= 0 && !warned {
			warned = true
			fmt.Fprintf(io.err, "warning: node %s stopped responding while it was sending; recipients may get duplicates of those messages\n", m.Recipients[i].Node)
		}
	})
	if t.messages == 0 {
		text = "no message " + strings.TrimSuffix(text, "; their senders are told")
	} else {
		text = t.String() + " " + text
	}
	if err := cmp.Or(err, w.incomplete("changed")); err != nil {
		return fmt.Errorf("%s; %w", text, err)
	}
	if len(same) > 0 {
		return fmt.Errorf("%s; nothing to change in %s: see covey queue show", text, strings.Join(same, ", "))
	}
	return done(io, c.dataFlags, nil, text)
}
