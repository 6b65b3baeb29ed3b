package node

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/mtasts"
)

// A policy holds also after a start, when it cannot be had any more: mail for its domain goes
// to no other host. The file keeps what still holds.
func TestPoliciesOutliveTheNode(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	server := outside(t, &cfg)
	entry := func(domain string, age time.Duration) mtasts.Entry {
		return mtasts.Entry{
			Domain: domain, ID: "1", Fetched: time.Now().Add(-age).UTC().Truncate(time.Second),
			Policy: mtasts.Policy{Mode: mtasts.Enforce, MX: []string{"mx.other.example"}, MaxAge: time.Hour},
		}
	}
	holds := entry("outside.example", time.Minute)
	b, err := encodePolicies([]mtasts.Entry{holds, entry("old.example", 2*time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	n := run(t, cfg)
	path := n.dataDir.Path(policiesName)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	n = withUsers(t, cfg)
	submit(t, n, "hello", "carol@outside.example")
	waitFor(t, "the policy keeps it back", func() bool {
		return strings.Contains(fmt.Sprint(leaving(t, n, admin.OutgoingRequest{})), "MTA-STS")
	})
	if got := server.Copies("carol@outside.example", "hello"); got > 0 {
		t.Errorf("%d copies went to a host that the policy does not name", got)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	want, err := encodePolicies([]mtasts.Entry{holds})
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(path)
	if diff := cmp.Diff(string(want), string(got)); diff != "" || err != nil {
		t.Errorf("the file (-want +got), error %v:\n%s", err, diff)
	}
}

// More than the file holds is not written: it could not be read again.
func TestPoliciesAreBounded(t *testing.T) {
	t.Parallel()
	list := make([]mtasts.Entry, 100)
	for i := range list {
		list[i] = mtasts.Entry{Domain: strings.Repeat("x", maxStateFile/60), Policy: mtasts.Policy{Mode: mtasts.Enforce}}
	}
	if b, err := encodePolicies(list); err != nil || len(b) > maxStateFile || len(b) < maxStateFile/3 {
		t.Errorf("%d octets, %v", len(b), err)
	}
}
