package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// beforeFirstWrite returns a data directory whose socket leads to the node, and runs commands there just
// before the first request that changes a shard.
func (r *mailRig) beforeFirstWrite(commands ...[]string) string {
	dir := r.t.TempDir()
	listener, err := net.Listen("unix", filepath.Join(dir, admin.SocketName))
	r.check(err)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "covey"})
	proxy.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", filepath.Join(r.data, admin.SocketName))
	}}
	interfere := sync.OnceFunc(func() {
		for _, args := range commands {
			if res := covey(r.t, "", append(args, "--data", r.data)...); res.code != 0 {
				r.t.Errorf("covey %v: %s", args, res.err)
			}
		}
	})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		req.Body = io.NopCloser(bytes.NewReader(body))
		if strings.Contains(req.URL.Path, "transfer") && transfer.Writes(body) {
			interfere()
		}
		proxy.ServeHTTP(w, req)
	})}
	go server.Serve(listener)
	r.t.Cleanup(func() { server.Close() })
	return dir
}

func TestCopyIntoRemovedAccount(t *testing.T) {
	t.Parallel()
	const address = "b@example.org"
	r := newMailRig(t, serve(t), "a", "b")
	r.add(r.account("a"), "one")
	r.backup()
	mbox, card := filepath.Join(t.TempDir(), "mail.mbox"), filepath.Join(t.TempDir(), "card.vcf")
	r.check(os.WriteFile(mbox, []byte("From a@example.org Thu Jan  1 00:00:00 2026\nSubject: one\n\nHello.\n"), 0o600))
	r.check(os.WriteFile(card, []byte("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\nFN:Ann\r\nEND:VCARD\r\n"), 0o600))
	restore := slices.Concat(r.from, []string{"--account", "a@example.org", "--into", address})
	remove := []string{"user", "remove", address, "--yes"}
	reuse := []string{"user", "add", address, "--hash", cheapHash}
	for _, args := range [][]string{restore, {"import", "mbox", address, mbox, "--more"}, {"import", "calendars", address, card}} {
		res := covey(t, "", append(args, "--data", r.beforeFirstWrite(remove, reuse))...)
		if res.code == 0 || !strings.Contains(res.out+res.err, address+" was removed while") {
			t.Errorf("covey %v: status %d\n%s%s", args, res.code, res.out, res.err)
		}
		if decoded[admin.User](t, "", "user", "show", address, "--data", r.data).Migrating {
			t.Errorf("covey %v has locked out the new owner of the address", args)
		}
	}

	ok(t, "", append(restore, "--data", r.beforeFirstWrite([]string{"user", "rename", address, "c@example.org"}))...)
	r.wantFolders("c", "INBOX:1")
}
