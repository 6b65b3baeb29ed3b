package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/sign"
)

// An operator brings the old server's key along, publishes what is printed, and later lets
// a new key take its place.
func TestKeysAndRecords(t *testing.T) {
	t.Parallel()
	dns := dnsstub.Start(t, 0)
	dir := serveWith(t, func(cfg *node.Config) {
		cfg.Outbound = node.OutboundConfig{Resolver: []string{dns.Addr()}, Port: 25, Source: []string{"127.0.0.1"}, Allow: []string{"127.0.0.0/8"}}
	})
	setenv(t, "COVEY_NODE_DATA", dir)
	ok(t, "", "domain", "add", "example.org.")
	private, err := sign.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	text, err := sign.FormatKey(private)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "old.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	awaitKeys(t, admin.KeySigns)
	if got := ok(t, "", "domain", "key", "import", "example.org", file, "--selector", "old"); !strings.Contains(got, "key old for example.org is now used for signing") {
		t.Errorf("key import: %q", got)
	}
	ok(t, string(text), "domain", "key", "import", "example.org", "-", "--selector", "again")
	if got := fails(t, "rubbish", "domain", "key", "import", "example.org", "-"); !strings.Contains(got, "PEM") {
		t.Errorf("import of rubbish: %q", got)
	}

	zone := ok(t, "", "domain", "dns", "example.org")
	for _, want := range []string{
		"; servers allowed to send mail", "example.org. IN MX 10 mail.example.org.\n", `example.org. IN TXT "v=spf1 ip4:127.0.0.1 ~all"` + "\n",
		`old._domainkey.example.org. IN TXT "v=DKIM1; k=rsa; p=`, "1.0.0.127.in-addr.arpa. IN PTR mail.example.org.\n",
		`mail.example.org. IN TXT "v=spf1 ip4:127.0.0.1 ~all"` + "\n",
	} {
		if !strings.Contains(zone, want) {
			t.Errorf("no %q in\n%s", want, zone)
		}
	}
	r := covey(t, "", "domain", "dns", "example.org", "--check")
	if r.code != 1 || !strings.Contains(r.out, "fix    SPF      example.org: no SPF record found") || !strings.Contains(r.err, "8 DNS records to fix for example.org") {
		t.Errorf("check of nothing: status %d, %s%s", r.code, r.err, r.out)
	}
	for line := range strings.Lines(zone) {
		if name, rest, ok := strings.Cut(strings.TrimSpace(line), " IN "); ok {
			typ, data, _ := strings.Cut(rest, " ")
			dns.Set(name, typ, data)
		}
	}
	if got := ok(t, "", "domain", "dns", "example.org", "--check"); strings.Contains(got, "fix ") || strings.Contains(got, "todo ") || strings.Count(got, "ok ") != 9+strings.Count(zone, " IN SRV ") {
		t.Errorf("check of all that was printed:\n%s", got)
	}

	ok(t, "", "domain", "set", "example.org", "--pending=on")
	wantText(t, ok(t, "", "domain", "dns", "example.org", "--check"), "ready to be activated")
	wantText(t, ok(t, "", "domain", "dns", "example.org", "--check", "--json"), `"activation"`)
	ok(t, "", "domain", "set", "example.org", "--pending=off")

	dns.Fail("_dmarc.example.org", "TXT", dnsstub.ServFail)
	r = covey(t, "", "domain", "dns", "example.org", "--check")
	if r.code != 1 || !strings.Contains(r.out, "?      DMARC    _dmarc.example.org: DNS lookup failed") || !strings.Contains(r.err, "0 DNS records to fix for example.org, and 1 not checked") {
		t.Errorf("check while DNS does not answer: status %d, %s%s", r.code, r.err, r.out)
	}

	if got := ok(t, "", "domain", "key", "rotate", "example.org"); !strings.Contains(got, "will be used once its record appears in DNS, but no later than ") {
		t.Errorf("key rotate: %q", got)
	}
	// One that was made in the same second as the one before signs a second later.
	awaitKeys(t, admin.KeyOld, admin.KeyOld, admin.KeySigns, admin.KeyWaits)
	keys := decoded[[]admin.Key](t, "", "domain", "key", "list", "example.org")
	signs, waits := keys[2].Selector, keys[3].Selector
	if got := ok(t, "", "domain", "key", "remove", "example.org", waits); got != "key "+waits+" for example.org removed; now signing with "+signs+"\n" {
		t.Errorf("key remove: %q", got)
	}
	if got := fails(t, "", "domain", "key", "remove", "example.org", waits); !strings.Contains(got, "covey domain key list example.org") {
		t.Errorf("remove a key that is gone: %q", got)
	}
	if got := fails(t, "", "domain", "key", "list", "example.com"); !strings.Contains(got, "covey domain list") {
		t.Errorf("keys of a domain that is not here: %q", got)
	}
}

// awaitKeys waits until the keys are in these states.
func awaitKeys(t *testing.T, want ...admin.KeyState) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	var states []admin.KeyState
	for end := time.Now().Add(servertest.Timeout); !slices.Equal(states, want); <-tick.C {
		if time.Now().After(end) {
			t.Fatalf("the keys are %v, want %v", states, want)
		}
		states = nil
		for _, k := range decoded[[]admin.Key](t, "", "domain", "key", "list", "example.org") {
			states = append(states, k.State)
		}
	}
}
