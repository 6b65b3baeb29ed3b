package node

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// Every unconverted data directory gives the same replies before, during and after its conversion and packing.
func TestReleasedMailSurvivesPacking(t *testing.T) {
	pagesize.Set(t, 4)
	archives, err := filepath.Glob("testdata/released/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("released data directories: %d, %v", len(archives), err)
	}
	archives = slices.DeleteFunc(archives, func(path string) bool { return strings.Contains(path, "5507605d") }) // already packed
	if servertest.Quick() {
		archives = []string{"testdata/released/88795e3-killed.tar.gz", "testdata/released/ea13223a.tar.gz"}
	}
	for _, path := range archives {
		name := strings.TrimSuffix(path, ".tar.gz")
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			testReleasedPacking(t, name)
		})
	}
}

func testReleasedPacking(t *testing.T, name string) {
	cfg := config(unpack(t, name+".tar.gz"))
	cfg.Cluster.Shards = 4
	sys := realSystem()
	sys.Free = func(string) (int64, error) { return 3 * cfg.Limits.DiskReserve, nil } // pauses the job, so that the test takes the steps
	n := runOn(t, cfg, sys)
	call(t, n, ops.ClusterFinalize, admin.Empty{})
	before := inboxMetadata(t, n)
	verify := func(when string) {
		t.Helper()
		checkReleasedMail(t, n, name+".json", when)
		if diff := cmp.Diff(before, inboxMetadata(t, n)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
		if problems := n.check(t.Context()).Problems; problems != nil {
			t.Errorf("%s, the check found %q", when, problems)
		}
	}
	verify("before the conversion")

	var conversions, passes shardSteps
	packed := false
	for _, st := range n.engine.replicas.Copy() {
		conversions = append(conversions, func() (bool, error) { return storage.Convert(st) })
		packer := storage.NewPacker(st, storage.PackOptions{MinMessages: 1})
		passes = append(passes, func() (bool, error) {
			_, messages := packer.Progress()
			packed = packed || messages > 0
			return packer.Step()
		})
	}
	if conversions.advance(t) {
		t.Fatal("the conversion took only one step")
	}
	verify("during the conversion")
	conversions.finish(t)
	verify("after the conversion")
	for !packed {
		if passes.advance(t) {
			t.Fatal("nothing was packed")
		}
	}
	verify("during the packing")
	passes.finish(t)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	verify("after the packing and a restart")
}

// shardSteps has the step function of each shard.
type shardSteps []func() (done bool, err error)

// advance takes one step in each shard, and reports whether all are done.
func (steps shardSteps) advance(t *testing.T) bool {
	t.Helper()
	all := true
	for _, step := range steps {
		done, err := step()
		if err != nil {
			t.Fatal(err)
		}
		all = all && done
	}
	return all
}

func (steps shardSteps) finish(t *testing.T) {
	t.Helper()
	for done := false; !done; {
		done = steps.advance(t)
	}
}

// inboxMetadata returns what IMAP and POP3 report from the rows and packs of the users' inboxes.
func inboxMetadata(t *testing.T, n *Node) (replies []any) {
	t.Helper()
	for _, user := range []string{"alice@example.org", "bob@example.org", "carol@example.org"} {
		d := dial(t, n, "imap")
		d.say("a1 LOGIN "+user+" secret", "a1 OK", "a2 EXAMINE INBOX (CONDSTORE)", "a2 OK")
		fetched, err := d.IMAP("UID FETCH 1:* (MODSEQ EMAILID RFC822.SIZE ENVELOPE BODYSTRUCTURE BODY.PEEK[HEADER.FIELDS (From Subject)])")
		if err != nil {
			t.Fatal(err)
		}
		d.Close()
		d = dial(t, n, "pop3")
		replies = append(replies, fetched, d.say("USER "+user, "+OK", "PASS secret", "+OK", "UIDL", "+OK"))
		for line := ""; line != ".\n"; {
			line = d.expect("")
			replies = append(replies, line)
		}
		d.say("QUIT", "+OK")
	}
	return replies
}
