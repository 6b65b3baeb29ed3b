package nodetest

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// With one replica on three nodes, two nodes have no copy of the mailbox and must forward.
func TestSharedMailboxOnEveryNode(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1})
	if err := c.nodes[0].Send(Users()[0], "question"); err != nil {
		t.Fatal(err)
	}
	leaders := func() (list []string) {
		for _, s := range c.nodes[0].Status().Shards {
			list = append(list, fmt.Sprint(s.Leader, s.Term, s.Wanted))
		}
		return list
	}
	// A change of leader ends sessions too, so an attempt counts only if there was none.
	for range 5 {
		before := leaders()
		err := shareAndRevoke(t, c)
		if err == nil {
			return
		}
		if c.Settle(); slices.Equal(before, leaders()) {
			t.Fatal(err)
		}
		t.Log(err)
	}
	t.Fatal("the leaders keep changing")
}

// shareAndRevoke uses a shared mailbox through every node, and then revokes one delegate's access.
func shareAndRevoke(t *testing.T, c *Cluster) error {
	mailbox, reader, other := Users()[0], Users()[1], Users()[2]
	MustRun(t, c.nodes[0], ops.UserShare, admin.Share{Address: mailbox, Delegate: reader, ReadOnly: true, SendAs: true})
	MustRun(t, c.nodes[1], ops.UserShare, admin.Share{Address: mailbox, Delegate: other})
	var revoked, kept []*mailclient.Conn
	defer func() {
		for _, d := range slices.Concat(revoked, kept) {
			d.Close()
		}
	}()
	for _, n := range c.Nodes() {
		opened, err := useReadOnly(n, mailbox, reader)
		if revoked = append(revoked, opened...); err != nil {
			return fmt.Errorf("node %d: %w", n.number, err)
		}
		for _, user := range []string{mailbox, reader, mailbox + "*" + other} {
			d, err := n.Login(user)
			if err != nil {
				return err
			}
			kept = append(kept, d)
		}
	}
	pop, err := c.nodes[1].Maildrop(mailbox + "*" + reader)
	if err != nil {
		return err
	}
	revoked = append(revoked, pop)

	MustRun(t, c.nodes[2], ops.UserUnshare, admin.UnshareRequest{Address: mailbox, Delegate: reader})
	for i, d := range revoked {
		var last string
		for line, err := d.Line(); err == nil; line, err = d.Line() {
			last = line
		}
		if !strings.HasPrefix(last, "* BYE Session ended") && !strings.HasPrefix(last, "421") && !strings.HasPrefix(last, "-ERR [AUTH]") {
			return fmt.Errorf("session %d ended with %q", i, last)
		}
	}
	for i, d := range kept {
		if _, err := d.IMAP("SELECT INBOX"); err != nil {
			return fmt.Errorf("unaffected session %d: %w", i, err)
		}
	}
	return nil
}

// useReadOnly checks that a delegate can read but not change a mailbox. It returns an IMAP session in
// IDLE and an SMTP session in a transaction.
func useReadOnly(n *Node, mailbox, reader string) (open []*mailclient.Conn, _ error) {
	pop, err := n.Maildrop(mailbox + "*" + reader)
	if err != nil {
		return open, err
	}
	defer pop.Close()
	if _, err := pop.Ask("DELE 1"); err == nil || !strings.Contains(err.Error(), "read-only") {
		return open, fmt.Errorf("DELE: %v", err)
	}
	if _, err := pop.Ask("QUIT"); err != nil {
		return open, err
	}
	imap, err := n.Login(mailbox + "*" + reader)
	if err != nil {
		return open, err
	}
	open = append(open, imap)
	if v, err := imap.View("SELECT", "INBOX", mailclient.Subjects); err != nil || len(v.List) != 1 {
		return open, fmt.Errorf("INBOX has %+v, %v", v, err)
	}
	if _, err := imap.IMAP(`STORE 1 +FLAGS (\Deleted)`); err == nil || !strings.Contains(err.Error(), "NOPERM") {
		return open, fmt.Errorf("STORE: %v", err)
	}
	smtp, err := n.Dial("submission")
	if err != nil {
		return open, err
	}
	plain := base64.StdEncoding.EncodeToString([]byte(mailbox + "\x00" + reader + "\x00secret"))
	_, err = smtp.Ask("EHLO client.example.net", "AUTH PLAIN "+plain, "MAIL FROM:<"+mailbox+">")
	return append(open, smtp), errors.Join(err, imap.Write("i IDLE"))
}

func TestAPIShares(t *testing.T) {
	takesLong(t)
	_, api := startAPI(t, 1)
	api.want(201, "POST /domains", `{"name":"team.example"}`)
	for _, local := range []string{"support", "ann"} {
		api.want(201, "POST /accounts", `{"address":"`+local+`@team.example","password":"a long secret"}`)
	}
	const path = "/accounts/support@team.example/shares/ann@team.example"
	api.want(200, "PUT "+path, `{"read_only":true}`, `"read_only":true`, `"send_as":false`)
	api.want(200, "GET /accounts/ann@team.example/shares", "", `"address":"support@team.example"`)
	api.want(204, "DELETE "+path, "")
	api.want(404, "DELETE "+path, "")
}
