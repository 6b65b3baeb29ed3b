package scenarios

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/migrate"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/test/process"
	"github.com/covey-mail/covey/transfer"

	root "github.com/covey-mail/covey"
)

var (
	importSeed  = flag.Uint64("import.seed", 1, "first seed of TestImportThroughFaultyProxy")
	importSeeds = flag.Uint64("import.seeds", 12, "number of seeds of TestImportThroughFaultyProxy")
)

// An oldMessage is a message on the old server. Its text is unique.
type oldMessage struct {
	folder string // with '/' as the separator
	uid    uint32
	text   string
	seen   bool
}

func (m oldMessage) String() string { return fmt.Sprintf("%s UID %d", m.folder, m.uid) }

// A faultyImport imports one Dovecot account into a new Covey account for each seed.
type faultyImport struct {
	node     *process.Node
	admin    *admin.Client
	proxy    *faultyProxy
	old      []oldMessage
	outcomes map[string]int // of the passes with faults
}

// TestImportThroughFaultyProxy checks that an import whose replies are dropped, reordered, throttled
// and cut either brings every message or fails and names what is missing. No such pass may delete or
// duplicate a message, and a pass without faults must then bring the rest.
func TestImportThroughFaultyProxy(t *testing.T) {
	n := node(t)
	dovecot := mailServer{imap: startDovecot(t, n, "%08Xu%08Xv").Addr["imap"]}
	f := &faultyImport{node: n, admin: admin.NewClient(n.Data), proxy: startFaultyProxy(t, dovecot.imap), outcomes: map[string]int{}}
	defer f.admin.Close()
	var users strings.Builder
	var seeds []uint64
	for i := range *importSeeds {
		seeds = append(seeds, *importSeed+i)
		fmt.Fprintf(&users, "%s {PLAIN}long-password\n", seedAddress(*importSeed+i))
	}
	if _, err := n.Covey(t.Context(), users.String(), "user", "import", "-"); err != nil {
		t.Fatal(err)
	}

	// Some folders are not subscribed, so that only LIST reveals them.
	dovecot.run(t, "CREATE Sent", "SUBSCRIBE Sent", "CREATE Work.2020", "CREATE Empty", "CREATE One")
	f.addMail(t, dovecot, map[string]int{"INBOX": 9, "Sent": 4, "Work.2020": 3, "One": 1})
	for _, seed := range seeds {
		t.Run(fmt.Sprint("first pass/", seed), func(t *testing.T) {
			switch seed % 4 {
			case 1: // a staged migration
				f.pass(t, seed, proxyFaults{}, "--more")
			case 2: // an account that is in use afterwards
				f.pass(t, seed, proxyFaults{})
			case 3:
				f.pass(t, seed, randomFaults(seed, 0), "--more")
			}
		})
	}
	dovecot.run(t, "CREATE New")
	f.addMail(t, dovecot, map[string]int{"INBOX": 3, "Sent": 1, "New": 2})
	for _, seed := range seeds {
		t.Run(fmt.Sprint("later passes/", seed), func(t *testing.T) {
			f.pass(t, seed, randomFaults(seed, 1))
			f.pass(t, seed, proxyFaults{})
		})
	}
	t.Logf("faults: %v; passes with faults: %v", f.proxy.injected, f.outcomes)
}

func seedAddress(seed uint64) string { return fmt.Sprintf("seed%d@example.org", seed) }

// randomFaults returns a mix of faults for a pass.
func randomFaults(seed, pass uint64) proxyFaults {
	r := rand.New(rand.NewPCG(seed, pass+1))
	pick := func(probabilities ...float64) float64 { return probabilities[r.IntN(len(probabilities))] }
	f := proxyFaults{reorder: pick(0.2, 1), throttle: pick(0, 0.05, 0.2), drop: pick(0, 0.02, 0.1, 0.3), cut: pick(0, 0, 0.03, 0.15), stall: pick(0, 0, 0, 0.01)}
	if r.IntN(5) == 0 {
		f.withhold = 1 + r.IntN(12)
	}
	return f
}

// addMail appends messages to Dovecot's folders, and reads what the folders then hold.
func (f *faultyImport) addMail(t *testing.T, dovecot mailServer, counts map[string]int) {
	t.Helper()
	c := dovecot.login(t)
	defer c.Close()
	for folder, count := range counts {
		for i := range count {
			// The Date field stands in for an INTERNALDATE whose replies were all dropped.
			text := fmt.Sprintf("Date: Sun, 17 Jul 2016 02:44:00 +0000\r\nSubject: %s %d of %d\r\n\r\n", folder, i, count) + strings.Repeat("0123456789\r\n", i*i*100)
			flags := []string{`\Seen`, ""}[i%2]
			if _, err := c.IMAP(fmt.Sprintf("APPEND %s (%s) \"17-Jul-2016 02:44:25 +0000\" {%d+}\r\n%s", folder, flags, len(text), text)); err != nil {
				t.Fatal(err)
			}
		}
		v, err := c.View("EXAMINE", folder, mailclient.Texts)
		if err != nil || len(v.List) < count {
			t.Fatalf("%s has %d messages: %v", folder, len(v.List), err)
		}
		for _, m := range v.List[len(v.List)-count:] {
			f.old = append(f.old, oldMessage{strings.ReplaceAll(folder, ".", "/"), m.UID, m.Text, strings.Contains(m.Flags, `\Seen`)})
		}
	}
}

// An importReport is one account in the output of covey import --json.
type importReport struct {
	migrate.Report
	Error string
}

// names reports whether the operator learns that a message is missing.
func (r importReport) names(m oldMessage) bool {
	if r.Error != "" && (len(r.Folders) == 0 || slices.Contains(r.NotRead, m.folder)) {
		return true
	}
	return slices.ContainsFunc(r.Problems, func(p migrate.Problem) bool {
		return p.Outcome == migrate.Failed && p.Folder == m.folder && (p.Where == "" || p.Where == fmt.Sprint("UID ", m.uid))
	})
}

// pass runs one import and checks its result.
func (f *faultyImport) pass(t *testing.T, seed uint64, faults proxyFaults, flags ...string) {
	t.Helper()
	timeout := "1m"
	if faults != (proxyFaults{}) {
		timeout = "300ms" // also shortens the delays between attempts; if it expires early, that is one more fault
	}
	before := f.imported(t, seed)
	f.proxy.setFaults(faults, seed)
	out, err := f.node.Covey(t.Context(), "alice\n", append([]string{
		"import", "imap", seedAddress(seed), "--user", "alice@example.org", "--server", f.proxy.addr, "--tls", "none", "--timeout", timeout, "--json",
	}, flags...)...)
	defer func() {
		if t.Failed() {
			t.Fatalf("repeat with -import.seed %d -import.seeds 1\nfaults: %+v\nerror: %v\n%s\n%s", seed, faults, err, out, f.proxy.transcript())
		}
	}()
	var output struct{ Accounts []importReport }
	var exit *exec.ExitError
	if json.Unmarshal([]byte(out), &output) != nil || len(output.Accounts) != 1 || err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 1) {
		t.Error("the import did not end with a report")
		return
	}
	report, after := output.Accounts[0], f.imported(t, seed)
	for _, m := range f.old {
		switch {
		case after[m]:
		case before[m]:
			t.Errorf("%v was deleted", m)
		case err == nil:
			t.Errorf("%v is missing, but the exit status is 0", m)
		case !report.names(m):
			t.Errorf("%v is missing, but the report does not name it", m)
		}
	}
	if unfinished := report.Error != "" || report.FailedFolders > 0; !unfinished && report.Migrating != slices.Contains(flags, "--more") {
		t.Errorf("every folder is finished, and migrating is %v", report.Migrating)
	}
	if faults != (proxyFaults{}) {
		f.outcomes[fmt.Sprintf("complete=%v,failed=%v", len(after) == len(f.old), err != nil)]++
	} else if err != nil {
		t.Error("a pass without faults failed")
	}
}

// imported returns the messages that an account has. Each must be one of the old server's, unchanged.
// It uses the admin socket, because an account that is migrating rejects logins.
func (f *faultyImport) imported(t *testing.T, seed uint64) map[oldMessage]bool {
	t.Helper()
	user, err := ops.UserShow.Call(t.Context(), f.admin, admin.Name{Name: seedAddress(seed)})
	if err != nil {
		t.Fatal(err)
	}
	src := transfer.NewClient(f.admin.Transfer).Source(transfer.Account{ID: user.ID, Shard: user.Shard})
	folders, err := src.Folders(t.Context())
	found := map[oldMessage]bool{}
	for _, folder := range folders {
		err = errors.Join(err, src.Messages(t.Context(), folder, func(m *transfer.Message) error {
			r, err := m.Open()
			if err != nil {
				return err
			}
			defer r.Close()
			text, err := io.ReadAll(r)
			i := slices.IndexFunc(f.old, func(old oldMessage) bool { return old.folder == folder.Name && old.text == string(text) })
			switch {
			case i < 0:
				t.Errorf("%s UID %d is not a message of that folder: %d bytes, %.40q", folder.Name, m.UID, len(text), text)
			case found[f.old[i]]:
				t.Errorf("%v was imported twice", f.old[i])
			case f.old[i].seen != (m.Flags.System&root.Seen != 0) || m.Date.UTC().Format(time.DateOnly) != "2016-07-17":
				t.Errorf("%v has the flags %v and the date %v", f.old[i], m.Flags, m.Date)
				fallthrough
			default:
				found[f.old[i]] = true
			}
			return err
		}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return found
}
