package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type userSessionsCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
	Limit   int    `help:"Show at most this many open sessions, past logins and failed logins (the most recent)." default:"100"`
}

// Run prints the account's open sessions, past logins and failed logins.
func (c *userSessionsCmd) Run(ctx context.Context, io stdio) error {
	a, err := call(ctx, c.dataFlags, ops.UserSessions, admin.SessionsRequest{Address: c.Address, Limit: c.Limit})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(a)
	}
	if err := printLogins(io, a); err != nil {
		return err
	}
	if a.More {
		fmt.Fprintln(io.err, "more entries exist: raise --limit to see them")
	}
	return nil
}

func printLogins(io stdio, a admin.Sessions) error {
	rows := append(append(loginRows("open", a.Open), loginRows("past", a.Past)...), loginRows("failed", a.Failed)...)
	if len(rows) == 0 {
		fmt.Fprintf(io.out, "no recent logins or login attempts for %s\n", a.Address)
	} else if err := io.table("type first last count protocol from tls node reason", rows); err != nil {
		return err
	}
	for _, s := range a.Silent {
		fmt.Fprintf(io.err, "logins on node %s (version %s) are missing: %s\n", s.Node, s.Version, s.Reason)
	}
	return nil
}

type userLogoutCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
}

// Run ends the account's sessions.
func (c *userLogoutCmd) Run(ctx context.Context, io stdio) error {
	if _, err := call(ctx, c.dataFlags, ops.UserLogout, admin.Name{Name: c.Address}); err != nil {
		return err
	}
	io.warn("mail clients that have the password will log in again unless you change it (covey passwd %s) or disable the account (covey user set %s --disable)", c.Address, c.Address)
	return done(io, c.dataFlags, nil, c.Address+" logged out of all sessions")
}

// loginNote returns the reason for a failure, or what is special about a login.
func loginNote(l admin.Logon) string {
	var notes []string
	for _, note := range [][2]string{{"", l.Reason}, {"by ", l.Delegate}, {"shared mailbox ", l.Mailbox}, {"app password ", l.AppPassword}} {
		if note[1] != "" {
			notes = append(notes, note[0]+note[1])
		}
	}
	return strings.Join(notes, ", ")
}

func loginRows(kind string, list []admin.Logon) [][]string {
	rows := make([][]string, len(list))
	for i, l := range list {
		last, tls := "now", "no"
		if !l.Last.IsZero() {
			last = l.Last.Local().Format(time.DateTime)
		}
		if l.TLS {
			tls = "yes"
		}
		rows[i] = []string{
			kind, l.First.Local().Format(time.DateTime), last, strconv.Itoa(l.Times), l.Protocol, cmp.Or(l.Remote, "local"), tls,
			cmp.Or(l.Host, l.Node), loginNote(l),
		}
	}
	return rows
}
