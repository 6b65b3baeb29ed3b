package main

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

func TestDomainListWithUsage(t *testing.T) {
	pagesize.Set(t, 2)
	f := &applyFixture{t: t, data: serve(t)}
	f.run("domain", "add", "a.example")
	for _, command := range [][]string{{"domain", "list"}, {"domain", "show", "a.example"}} {
		if out := strings.ToLower(f.run(command...)); strings.Contains(out, "pending") || strings.Contains(out, "state") || strings.Contains(out, "quota") {
			t.Errorf("without a plan, %v prints:\n%s", command, out)
		}
	}
	f.run("domain", "add", "--pending", "b.example", "--max-accounts", "10", "--max-aliases=0", "--total-quota", "5GiB")
	f.run("domain", "add", "c.example", "--alias-of", "a.example", "--pending", "--suspended")
	wantText(t, misused(t, "domain", "add", "d.example", "--pending", "--max-accounts", "ten", "--data", f.data), "--max-accounts")

	const message = "Subject: hello\r\n\r\nhello\r\n"
	for address, quota := range map[string]string{"x@a.example": "none", "x@b.example": "1GiB", "y@b.example": "1GiB", "z@b.example": "1GiB"} {
		f.run("user", "add", address, "--no-password", "--quota", quota)
		deliverByTransfer(t, f.data, address, message)
	}
	got := make(map[string]admin.DomainUsage)
	for _, d := range decoded[[]admin.Domain](t, "", "domain", "list", "--usage", "--data", f.data) {
		got[d.Name] = *d.Usage
	}
	size := int64(len(message))
	want := map[string]admin.DomainUsage{
		"a.example": {UsedBytes: size, Accounts: 1, UnlimitedAccounts: 1},
		"b.example": {UsedBytes: 3 * size, Accounts: 3, AssignedBytes: 3 << 30},
		"c.example": {Aliases: 1},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("usage (-want +got):\n%s", diff)
	}
	words := func(args ...string) string { return strings.Join(strings.Fields(f.run(args...)), " ") }
	wantText(t, words("domain", "list", "--usage"),
		"a.example 1 0 25 B 0 B (1 unlimited) active", "b.example 3 of 10 0 of 0 75 B 3.0 GiB of 5.0 GiB pending")
	wantText(t, words("domain", "list"), "STATE", "c.example 0 1 a.example pending,suspended")
	wantText(t, f.run("domain", "show", "b.example"), "pending: on", "3 of 10 accounts, 0 of 0 aliases", "75 B used, 3.0 GiB of 5.0 GiB assigned")
	wantText(t, f.run("domain", "show", "a.example", "--usage"), "pending: off", "1 account, 0 aliases", "1 account without a quota")
	for domain, warns := range map[string]bool{"a.example": true, "b.example": false} {
		r := covey(t, "", "domain", "set", domain, "--total-quota", "9GiB", "--data", f.data)
		if r.code != 0 || strings.Contains(r.err, "does not limit accounts without a quota") != warns {
			t.Errorf("a total quota for %s: status %d, %q", domain, r.code, r.err)
		}
	}
}

func TestIncompleteUsageIsMarkedAndFails(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(data, admin.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	node := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"domains":[{"name":"a.example","usage":{"used_bytes":5,"incomplete":true}},{"name":"b.example","usage":{}}]}`)
	})}}
	node.Start()
	defer node.Close()
	for command, want := range map[string]string{
		"list --usage":           "5 B (incomplete)",
		"list --usage --json":    `"incomplete": true`,
		"show a.example --usage": "at least 5 B used (incomplete)",
	} {
		r := covey(t, "", strings.Fields("domain "+command+" --data "+data)...)
		if r.code != 1 || !strings.Contains(r.out, want) || !strings.Contains(r.err, "the usage is incomplete") {
			t.Errorf("%s: status %d\n%s%s", command, r.code, r.out, r.err)
		}
	}
}
