package nodetest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// Snooze logs in to the node's webmail and snoozes a message for three hours. The node must have an HTTP
// listener.
func (n *Node) Snooze(user, password, folder string, uid covey.UID) error {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return err
	}
	browser := http.Client{Jar: jar, Transport: new(http.Transport), Timeout: waitTimeout}
	defer browser.CloseIdleConnections()
	post := func(path string, form url.Values) error {
		resp, err := browser.PostForm(n.web()+path, form)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK || resp.Request.URL.Path != "/" {
			return fmt.Errorf("POST %s: %s from %s", path, resp.Status, resp.Request.URL.Path)
		}
		return nil
	}
	if err := post("/login", url.Values{"user": {user}, "password": {password}}); err != nil {
		return err
	}
	return post("/act", url.Values{"do": {"snooze"}, "when": {"later"}, "folder": {folder}, "uid": {fmt.Sprint(uid)}})
}

// web returns the URL at which browsers reach a node.
func (n *Node) web() string {
	for _, l := range n.running().Listening() {
		if l.Service == "http" {
			return "http://" + l.Address
		}
	}
	return ""
}

// SetSnoozes changes when an account's snoozed messages are due, because a node's clock cannot be set. It
// returns how many there are. With the zero time, it only counts them.
func (n *Node) SetSnoozes(ctx context.Context, a transfer.Account, due time.Time) (int, error) {
	socket := admin.NewClient(n.Config.Node.Data)
	defer socket.Close()
	client, cmd := transfer.NewClient(socket.Transfer), storage.ChangeRecords{Account: a.ID}
	err := client.Records(ctx, a, func(r storage.Record) error {
		if r.Kind == storage.SnoozeRecord && r.Key != storage.SnoozeFolderKey {
			cmd.Changes = append(cmd.Changes, storage.NewSnooze(r.Key, due))
		}
		return nil
	})
	if err != nil || due.IsZero() || len(cmd.Changes) == 0 {
		return len(cmd.Changes), err
	}
	cmd.Time, cmd.LimitPerKind = time.Now().Add(-time.Hour), true // so that no record is kept for being new
	results, err := client.ApplyIdempotent(ctx, a.Shard, cmd)
	if err != nil {
		return 0, err
	}
	return len(cmd.Changes), results[0].Err
}
