package node

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	goimap "github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// What the release 7a12bbb added to its sample. The token is test data.
const (
	releasedToken  = "covey_released_L42AGTZEGSCWDWQL365G3FPDSV"
	releasedScript = "require [\"fileinto\",\"mailbox\"];\r\nif header :contains \"Subject\" \"invoice\" { fileinto :create \"Invoices\"; }\r\n"
	erinAddr       = "erin@example.org"
)

// A release is a sample with a data directory and a backup repository. Each is an upgrade of the one
// before.
type release struct {
	commit   string
	runs     int      // in its repository
	queued   []string // see recipientsOf
	contacts int64    // each becomes a new body when it is converted to a vCard

	// checkAdded checks what the sample has in addition to the first one, and may change the node.
	checkAdded func(*testing.T, *Node)
}

// eachRelease runs a test with every sample, or if quick with the newest, which contains all the others.
func eachRelease(t *testing.T, quick bool, test func(*testing.T, release)) {
	releases := []release{
		{"7a12bbb", 2, []string{releasedQueued}, 1, func(*testing.T, *Node) {}},
		{"b97f8a6", 3, []string{releasedQueued, "onhold@elsewhere.test held 0"}, 1018, checkReleasedPeople},
		{"3bd9d02", 4, []string{releasedQueued, "onhold@elsewhere.test held 0"}, 1005, withCalendarsOf("3bd9d02")},
		{"ea13223a", 5, []string{releasedQueued, "onhold@elsewhere.test held 0"}, 1005, withCalendarsOf("ea13223a")},
		{"5507605d", 6, []string{
			"client@faraway.test held 1", "friend@faraway.test held 1", releasedQueued, "onhold@elsewhere.test held 0", "tickets@tools.example held 2",
		}, 1005, withCalendarsOf("5507605d")},
	}
	if quick {
		releases = releases[len(releases)-1:]
	}
	for _, r := range releases {
		t.Run(r.commit, func(t *testing.T) { test(t, r) })
	}
}

// decade is a little less than the time for which the newer samples keep deleted mail and sessions.
const decade = 9 * 365 * 24 * time.Hour

// releasedWithin reports whether the sample is younger than d. What expires can be checked only until then.
func releasedWithin(d time.Duration) bool {
	return time.Since(time.Date(2026, 12, 27, 0, 0, 0, 0, time.UTC)) < d
}

func runReleased(t *testing.T, dir string) *Node {
	t.Helper()
	return run(t, releasedConfig(dir))
}

func releasedConfig(dir string) Config {
	cfg := onTheWeb(config(dir))
	cfg.Listen.Console, cfg.Listen.ManageSieve = []string{"127.0.0.1:0"}, []string{"127.0.0.1:0"}
	return cfg
}

// The data directory keeps its features, and its backups continue the released repository.
// TestReleasedFoldersOpen checks its mail.
func TestReleasedFeatures(t *testing.T) {
	t.Parallel()
	eachRelease(t, servertest.Quick(), testReleasedFeatures)
}

func testReleasedFeatures(t *testing.T, r release) {
	dir := unpack(t, "testdata/released/"+r.commit+".tar.gz")
	n := runReleased(t, dir)
	checkReleasedState(t, n, r.queued...)
	checkReleasedFeatures(t, n)
	if releasedWithin(directory.DefaultKeepDeleted) {
		deleted := call(t, n, ops.DeletedList, admin.DeletedRequest{Name: erinAddr})
		if !slices.ContainsFunc(deleted.Items, func(d admin.DeletedItem) bool { return d.Folder == "Old" }) {
			t.Errorf("deleted mail: %+v", deleted)
		}
	}

	r.checkAdded(t, n)

	send(t, n, "after the upgrade")
	repo := releasedRepository(t, r)
	if info := continueRepository(t, r, repo, dir); info.NewBodies != 1+r.contacts {
		t.Errorf("the run read %d bodies, want only the new message and %d contacts", info.NewBodies, r.contacts)
	}
}

func TestReleasedBackupRestores(t *testing.T) {
	t.Parallel()
	eachRelease(t, servertest.Quick(), testReleasedBackupRestores)
}

func testReleasedBackupRestores(t *testing.T, r release) {
	repo, dir := releasedRepository(t, r), t.TempDir()
	restored := restoreLatest(t, repo, dir)
	n := runReleased(t, dir)
	// A restore does not keep \Recent, which the released checksums cover, so compare with the original itself.
	original := runReleased(t, unpack(t, "testdata/released/"+r.commit+".tar.gz"))
	want := checkReleasedMail(t, original, "testdata/released/"+r.commit+".json", "the original")
	if diff := cmp.Diff(want, shown(t, n, "alice", "bob", "carol"), cmpopts.IgnoreFields(shownMailbox{}, "Validity", "Sum")); diff != "" {
		t.Errorf("restored mail (-want +got):\n%s", diff)
	}
	checkReleasedFeatures(t, n)
	releasedDKIMRecord(t, n)
	if info := continueRepository(t, r, repo, dir); info.Messages != restored.Messages || int(info.Queued) != len(r.queued) {
		t.Errorf("the restored cluster's run is %+v, and the released one %+v", info, restored)
	}
	r.checkAdded(t, n)
}

// restoreLatest restores the latest run into dir, and describes that run.
func restoreLatest(t *testing.T, repo *backup.Repository, dir string) backup.Info {
	t.Helper()
	src, err := repo.ChooseRun(t.Context(), backup.Choice{})
	if err != nil {
		t.Fatal(err)
	}
	report, err := Restore(t.Context(), src, RestoreOptions{Data: dir, Limits: config(dir).Limits})
	if err != nil || report.Failed > 0 || len(report.Problems) > 0 {
		t.Fatalf("restore: %+v, %v", report, err)
	}
	return src.Info()
}

// releasedRepository opens a copy of a release's repository.
func releasedRepository(t *testing.T, r release) *backup.Repository {
	t.Helper()
	dir := unpack(t, "testdata/released/backups/"+r.commit+".tar.gz")
	key, err := backup.LoadKey(filepath.Join(dir, "key"))
	if err != nil {
		t.Fatal(err)
	}
	repo, err := backup.Open(t.Context(), backup.NewDirStore(filepath.Join(dir, "b")), key)
	if err != nil {
		t.Fatal(err)
	}
	return repo
}

// continueRepository adds a run of the node in dir, and verifies it together with the released runs.
func continueRepository(t *testing.T, r release, repo *backup.Repository, dir string) backup.Info {
	t.Helper()
	client := admin.NewClient(dir)
	defer client.Close()
	result, err := repo.Run(t.Context(), backup.Cluster{Mail: transfer.NewClient(client.Transfer), Directory: client.DumpDirectory}, backup.RunOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if report, err := repo.Verify(t.Context(), backup.VerifyOptions{}); err != nil || report.Runs != r.runs+1 || len(report.Problems) > 0 {
		t.Errorf("verify: %+v, %v", report, err)
	}
	return result.Info
}

func checkReleasedFeatures(t *testing.T, n *Node) {
	t.Helper()
	api := newConsoleUser(t, n)
	api.header.Set("Authorization", "Bearer "+releasedToken)
	got := map[string][]string{
		"accounts":       api.apiRows("/accounts", ""),
		"roles":          api.apiRows("/admins", ""),
		"moved account":  {inboxSum(t, n, erinAddr)},
		"shared mailbox": {inboxSum(t, n, "support@example.org*"+erinAddr)},
	}
	for _, a := range call(t, n, ops.AliasList, admin.Page{}) {
		got["aliases"] = append(got["aliases"], a.Address+": "+strings.Join(slices.Concat(a.Targets, a.Missing), " "))
	}
	for _, e := range call(t, n, ops.JunkList, admin.Name{}) {
		got["junk lists"] = append(got["junk lists"], e.List+" "+e.Sender)
	}
	if f := call(t, n, ops.UserShow, admin.Name{Name: erinAddr}).Forward; f != nil {
		got["forwarding"] = *f.To
	}
	for _, name := range []string{"accounts", "aliases", "roles"} { // other tests check the domains of later samples
		got[name] = slices.DeleteFunc(got[name], func(row string) bool {
			address, _, _ := strings.Cut(row, ":")
			return !strings.HasSuffix(address, "@example.org")
		})
	}
	want := map[string][]string{
		"accounts":       {"alice@example.org", "bob@example.org", "carol@example.org", "dave@example.org", erinAddr, "support@example.org"},
		"roles":          {erinAddr},
		"moved account":  {"5 aa88fcd06ee4dd2a0f48a0bb2ee3ff8f188fe242876b8480c781a03736b5be9d"},
		"shared mailbox": {"7 5b5104e0374e1cd82d3ea77eb9de821b1192dc4b840883599b97a2b41954daad"},
		"aliases":        {"postmaster@example.org: carol@example.org", "project@example.org: erin@example.org partner@elsewhere.test", "team@example.org: alice@example.org bob@example.org"},
		"junk lists":     {"block pest@elsewhere.test"},
		"forwarding":     {"erin@elsewhere.test"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("features (-want +got):\n%s", diff)
	}

	if script := sieveScripts(t, n, erinAddr); !strings.Contains(script, `"main" ACTIVE`) || !strings.Contains(script, releasedScript) {
		t.Errorf("Sieve script:\n%s", script)
	}
	if audit := call(t, n, ops.AuditList, admin.AuditRequest{Target: "support@example.org"}); len(audit.Entries) == 0 && releasedWithin(directory.AuditRetention) {
		t.Error("the audit log has lost its entries")
	}
}

// sieveScripts returns a ManageSieve session that lists a user's scripts and reads the one named main.
func sieveScripts(t *testing.T, n *Node, user string) string {
	t.Helper()
	network, address := addr(t, n, "managesieve")
	c, err := net.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = fmt.Fprintf(c, "AUTHENTICATE \"PLAIN\" %q\r\nLISTSCRIPTS\r\nGETSCRIPT \"main\"\r\nLOGOUT\r\n", plainAuth(user))
	if err != nil {
		t.Fatal(err)
	}
	session, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	return string(session)
}

// inboxSum returns the number of messages in a user's Inbox, and a checksum of them.
func inboxSum(t *testing.T, n *Node, user string) string {
	t.Helper()
	_, address := addr(t, n, "imap")
	c, err := imapclient.DialInsecure(address, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err = c.Login(user, "secret").Wait(); err == nil {
		_, err = c.Select("INBOX", &goimap.SelectOptions{ReadOnly: true}).Wait()
	}
	if err != nil {
		t.Fatal(err)
	}
	whole, sum := &goimap.FetchItemBodySection{Peek: true}, sha256.New()
	messages, err := c.Fetch(goimap.UIDSet{{Start: 1}}, &goimap.FetchOptions{BodySection: []*goimap.FetchItemBodySection{whole}}).Collect()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		sum.Write(m.FindBodySection(whole))
	}
	return fmt.Sprintf("%d %x", len(messages), sum.Sum(nil))
}
