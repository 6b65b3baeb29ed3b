package node

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node/admin"
)

// What the release 7a86548 reported for its sample data directory. The secrets are test data.
const (
	releasedObjectIDs   = "e24b61f61a1f5f564574fa30ed6a20d3b954981b8358bdcbc6a0711c498c02b9"
	releasedDKIMKeyPart = "toNLIEHZlwHMf5hjcJz9blAKuTemX7XrLp0cJLq1"
	releasedAppPassword = "dwypd-kabdq-25bob-debjy-skjxcy"
	releasedQueued      = "held@elsewhere.test held 1"
	releasedTOTPSecret  = "RC7V 2NAT OGVB CCE6 NQNT BY4L UJL4 RVC3"
)

// The settings, keys and queue in a released data directory survive an upgrade and a restart,
// and still work. TestReleasedFoldersOpen checks its mail.
func TestReleasedSettingsKeysAndQueue(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(unpack(t, "testdata/released/7a86548.tar.gz")))
	cfg.Cluster.Shards = 4
	server := outside(t, &cfg)
	dns := dnsstub.Start(t, 0)
	dns.Set("outside.example", "MX", "10 mx.outside.example.")
	dns.Set("elsewhere.test", "MX", "10 mx.outside.example.")
	dns.Set("mx.outside.example", "A", "127.0.0.1")
	cfg.Outbound.Resolver = []string{dns.Addr()}

	n := run(t, cfg)
	checkReleasedState(t, n, releasedQueued)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	checkReleasedState(t, n, releasedQueued)

	// A one-time code is valid once, so only this start checks it.
	dave := browse(t, n, "http")
	form := dave.logIn("dave@example.org", "secret").form(t, "code")
	form.Set("code", oneTimeCode(t, releasedTOTPSecret))
	dave.post("/login", form).expect(t, "<h1>Inbox</h1>")

	// The private key still decrypts, and matches the published record.
	record := releasedDKIMRecord(t, n)
	dns.Set(record.Name, record.Type, record.Data)
	submit(t, n, "signed", "carol@outside.example")
	verify(t, n, server, "signed")

	leaving(t, n, admin.OutgoingRequest{To: "held@elsewhere.test", Change: admin.ReleaseOutgoing})
	leaving(t, n, admin.OutgoingRequest{To: "held@elsewhere.test", Change: admin.RetryOutgoing})
	waitFor(t, "the held message is delivered", func() bool {
		return server.Copies("held@elsewhere.test", "<440c9731b3b8ea87@n1.mail.test>") == 1
	})
}

// checkReleasedState checks everything that can be read without changing it.
func checkReleasedState(t *testing.T, n *Node, queued ...string) {
	t.Helper()
	releasedDKIMRecord(t, n)
	info := call(t, n, ops.UserShow, admin.Name{Name: "alice@example.org"}).Info
	if diff := cmp.Diff(map[string]string{"name": "Alice Example", "room": "7"}, info); diff != "" {
		t.Errorf("user information (-want +got):\n%s", diff)
	}
	recipients := recipientsOf(leaving(t, n, admin.OutgoingRequest{}))
	slices.Sort(recipients)
	if diff := cmp.Diff(queued, recipients); diff != "" {
		t.Errorf("outbound queue (-want +got):\n%s", diff)
	}

	reply := dial(t, n, "imap").say("a1 LOGIN alice@example.org secret", "a1 OK", "a2 EXAMINE INBOX", "a2 OK",
		"a3 UID FETCH 1:* (EMAILID THREADID MODSEQ)", "a3 OK")
	var ids []string
	for _, m := range regexp.MustCompile(`(?m)^\* (\d+) FETCH (.*)$`).FindAllStringSubmatch(reply, -1) {
		ids = append(ids, m[1]+" "+m[2])
	}
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(ids, "\n")))); got != releasedObjectIDs {
		t.Errorf("EMAILID, THREADID or MODSEQ changed:\n%s", reply)
	}

	alice := browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	alice.get("/contacts/export").expect(t, "zoe@elsewhere.test")
	alice.get("/settings/filters").expect(t, "invoice")
	alice.get("/settings/vacation").expect(t, "Back in January")
	alice.get("/settings/mail").expect(t, "Alice at Example")

	// Dave has an app password and two-factor authentication.
	dial(t, n, "imap").say("a1 LOGIN dave@example.org "+releasedAppPassword, "a1 OK")
	browse(t, n, "http").logIn("dave@example.org", "secret").expect(t, `name="code"`).without(t, "<h1>Inbox</h1>")
}

// releasedDKIMRecord returns the domain's only DKIM record, which must hold the released key.
func releasedDKIMRecord(t *testing.T, n *Node) admin.DNSRecord {
	t.Helper()
	var found []admin.DNSRecord
	for _, r := range call(t, n, ops.DomainDNS, admin.DNSRequest{Domain: "example.org"}).Records {
		if r.Purpose == "DKIM" {
			found = append(found, r)
		}
	}
	if len(found) != 1 || !strings.Contains(found[0].Data, releasedDKIMKeyPart) {
		t.Fatalf("DKIM records: %+v, want one with the released key", found)
	}
	return found[0]
}
