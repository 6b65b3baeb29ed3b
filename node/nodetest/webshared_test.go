package nodetest

import (
	"bufio"
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// The delegate's shard, the mailbox's shard and the browser are on three different nodes, and each
// shard has only one replica.
func TestSharedMailboxOnAnotherNode(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1, Shards: 6, Configure: func(cfg *node.Config) { cfg.Listen.HTTP = []string{servertest.Address(t)} }})
	delegate, owner, front := Users()[0], "", (*Node)(nil)
	home, _ := leaderOf(t, c, delegate)
	for _, user := range Users() {
		if leader, others := leaderOf(t, c, user); leader != home {
			if owner, front = user, others[0]; front == home {
				front = others[1]
			}
		}
	}
	if owner == "" {
		t.Fatal("one node leads all accounts")
	}
	b, prefix := front.browse(t, delegate), "/shared/"+owner
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	get := func(path string) *http.Response {
		t.Helper()
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, b.base+prefix+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := b.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return resp
	}
	setDisabled := func(user string, disabled bool) {
		MustRun(t, front, ops.UserSet, admin.UserRequest{Address: user, Disabled: &disabled})
	}
	for _, step := range []struct {
		name string
		end  func()
	}{
		{"revoked", func() {
			MustRun(t, front, ops.UserUnshare, admin.UnshareRequest{Address: owner, Delegate: delegate})
		}},
		{"logged out", func() { b.post(t, "/login", url.Values{"user": {delegate}, "password": {"secret"}}) }}, // ends the previous session
		{"owner disabled", func() { setDisabled(owner, true) }},
		{"delegate disabled", func() { setDisabled(delegate, true) }},
	} {
		setDisabled(owner, false)
		MustRun(t, front, ops.UserShare, admin.Share{Address: owner, Delegate: delegate})
		c.WaitFor("the mailbox opens", func() bool {
			resp := get("/open")
			return resp.StatusCode == http.StatusOK && resp.Request.URL.Path == prefix+"/"
		})
		lines := bufio.NewScanner(get("/events").Body)
		await := func(event string) {
			t.Helper()
			for lines.Scan() {
				if lines.Text() == "data: "+event {
					return
				}
			}
			t.Fatalf("%s: no event %q: %v", step.name, event, lines.Err())
		}
		await("news")
		front.send(t, owner, step.name)
		await("news")
		step.end()
		await("over")
	}
}

// The count of a shared mailbox crosses nodes, and the loss of its node does not affect the delegate's pages.
func TestUnreadCountFromAnotherNode(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1, Shards: 6, Configure: func(cfg *node.Config) { cfg.Listen.HTTP = []string{servertest.Address(t)} }})
	delegate, owner, ownersNode := Users()[0], "", (*Node)(nil)
	home, _ := leaderOf(t, c, delegate)
	for _, user := range Users() {
		if leader, _ := leaderOf(t, c, user); leader != home {
			owner, ownersNode = user, leader
		}
	}
	if owner == "" {
		t.Fatal("one node leads all accounts")
	}
	MustRun(t, home, ops.UserShare, admin.Share{Address: owner, Delegate: delegate, ReadOnly: true})
	b := home.browse(t, delegate)
	get := func(path string) (await func(text string)) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, b.base+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := b.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		lines := bufio.NewScanner(resp.Body)
		return func(text string) {
			t.Helper()
			defer time.AfterFunc(waitTimeout, func() { _ = resp.Body.Close() }).Stop()
			for lines.Scan() {
				if strings.Contains(lines.Text(), text) {
					return
				}
			}
			t.Fatalf("%s: status %d without %s: %v", path, resp.StatusCode, text, lines.Err())
		}
	}
	await := get("/events?unread")
	await(`"` + owner + `":0`)
	home.send(t, owner, "first")
	await(`"` + owner + `":1`)

	ownersNode.Kill()
	get("/")(`data-address="` + owner + `"`)
	get("/events?unread")("data: news")

	ownersNode.Start()
	c.WaitFor("delivery to the restarted node", func() bool { return ownersNode.Send(owner, "second") == nil })
	await(`"` + owner + `":2`)
	MustRun(t, home, ops.UserUnshare, admin.UnshareRequest{Address: owner, Delegate: delegate})
	await("data: {}")
}
