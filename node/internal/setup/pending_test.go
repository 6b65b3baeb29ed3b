package setup

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// A firstRig runs the first set-up on simulated time. Its file declares the domain new.test.
type firstRig struct {
	*rig
	first *First
	log   servertest.Log
}

const newDomain = "domain = [{name = 'new.test'}]\n"

func withFirst(t *testing.T, founder covey.NodeID, test func(*testing.T, *firstRig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &firstRig{rig: newRigAt(t, directory.Level)}
		r.first = &First{
			File: filepath.Join(r.dir, "setup.toml"), Directory: r.Directory, Self: directorytest.Node,
			Connected: func(covey.NodeID) bool { return false }, Logger: slog.New(slog.NewTextHandler(&r.log, nil)),
		}
		r.write("setup.toml", newDomain)
		r.must(nil, MarkPending(t.Context(), r.Directory, founder))
		test(t, r)
	})
}

// poll runs the set-up until it has checked its state n times, or has ended.
func (r *firstRig) poll(n int) {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Duration(n)*time.Second-time.Millisecond)
	defer cancel()
	r.first.Run(ctx, r.Applier)
}

// expect checks whose task the set-up is, if anyone's, whether it was applied, and the warning on all nodes.
func (r *firstRig) expect(node covey.NodeID, applied bool, warning ...string) {
	r.t.Helper()
	if state, _ := loadPending(r.Directory); state.Node != node || r.Directory.Local("new.test") != applied {
		r.t.Errorf("got %+v, want node %v and applied = %v\n%s", state, node, applied, &r.log)
	}
	for _, f := range []*First{r.first, {Directory: r.Directory}} {
		var got []string
		for _, w := range f.Warnings() {
			got = append(got, w.Line())
		}
		r.match(got, warning...)
	}
}

func (r *firstRig) logged(text string, want int) {
	r.t.Helper()
	if strings.Count(r.log.String(), text) != want {
		r.t.Errorf("want %q %d times in:\n%s", text, want, &r.log)
	}
}

func TestFirstSetupWaitsForAValidFile(t *testing.T) {
	withFirst(t, 1, func(t *testing.T, r *firstRig) {
		r.proposer.Fail(covey.Unavailable)
		r.poll(2)
		r.expect(1, false)
		r.proposer.Fail(nil)
		for text, want := range map[string]string{
			"": "*is empty", "x = 1": "*the file is applied automatically", newDomain + "[backup]": "*line 2: " + needsDestination,
			newDomain + tables("account", "address = 'x@b.test'"):          "*b.test does not exist",
			tables("route", "kind = 'split', match = 'a.test', via = 'h'"): "*cannot find the IP address",
		} {
			r.write("setup.toml", text)
			r.poll(2)
			r.expect(1, false, want)
		}
		r.logged("retrying", 5)
		r.write("setup.toml", newDomain+tables("account", "address = 'ann@a.test'"))
		r.poll(2)
		r.expect(0, true)
		r.logged("created by hand", 1)
		r.logged("applied the set-up file", 1)
		r.logged("ignoring", 0)
		r.poll(2)
		r.first.File = ""
		r.poll(2)
		r.logged("ignoring", 1)
	})
}

func TestFailingOperationBacksOff(t *testing.T) {
	withFirst(t, 1, func(t *testing.T, r *firstRig) {
		r.write("setup.toml", tables("route", "kind = 'split', match = 'a.test', via = 'h'"))
		r.poll(26)
		// The pause is a quarter of the time so far: attempts are at seconds 0 to 5, 7, 9, 12, 15, 19 and 24.
		if entries, err := r.Directory.AuditLog(math.MaxUint64, 100); len(entries) != 12 {
			t.Errorf("%d attempts, %v", len(entries), err)
		}
		r.write("setup.toml", newDomain)
		r.poll(1)
		r.expect(0, true)
	})
}

func TestOnlyBackupIsRetried(t *testing.T) {
	withFirst(t, 1, func(t *testing.T, r *firstRig) {
		r.writeKey("key")
		r.write("setup.toml", newDomain+"backup = {to = '.', key_file = 'key'}")
		r.poll(1)
		r.expect(1, true, "*[backup] is applied automatically")
		r.must(nil, r.Directory.RemoveDomain(t.Context(), "new.test"))
		r.write("setup.toml", newDomain+"backup = {to = 'backups', key_file = 'key'}")
		r.poll(1)
		r.expect(0, false)
		if r.Backups.Status().State != admin.BackupOn {
			t.Error("backups are off")
		}
	})
}

func TestTakeoverAfterTenSeconds(t *testing.T) {
	withFirst(t, 2, func(_ *testing.T, r *firstRig) {
		r.first.failure.Store(new("from before the other node took over"))
		r.first.Connected = func(id covey.NodeID) bool { return id == 2 }
		r.poll(20)
		r.first.Connected = func(covey.NodeID) bool { return false }
		r.poll(10)
		r.expect(2, false)
		r.poll(11)
		r.expect(1, false)
		r.poll(1)
		r.expect(0, true)
	})
}

func TestNodeWithoutFileCancelsOnlyForARemovedNode(t *testing.T) {
	withFirst(t, 2, func(t *testing.T, r *firstRig) {
		info := directory.NodeInfo{Peer: "127.0.0.2:1", Gossip: "127.0.0.2:2", Version: "test", Level: directory.Level}
		r.must(nil, r.Directory.AddNode(t.Context(), 2, slices.Repeat([]byte{2}, ed25519.PublicKeySize), info))
		r.first.File = ""
		r.poll(20)
		r.expect(2, false)
		r.must(nil, r.Directory.RemoveNode(t.Context(), 2, 0))
		r.poll(20)
		r.expect(0, false)
	})
}

func TestRestoredClusterIsNotSetUp(t *testing.T) {
	withFirst(t, 1, func(t *testing.T, r *firstRig) {
		r.audit(directory.AuditEntry{Operation: admin.ClusterRestored})
		r.poll(1)
		r.expect(0, false)
		r.logged("not applying", 1)
		r.must(nil, r.Directory.SetText(t.Context(), pendingText, `{"cluster":"other","error":"old"}`))
		r.poll(20)
		r.expect(0, false)
		r.logged("ignoring", 1)
	})
}

func TestFailureIsShownEvenIfItIsNotStored(t *testing.T) {
	withFirst(t, 2, func(t *testing.T, r *firstRig) {
		r.first.File = r.dir
		_, err := r.first.read()
		r.first.report(t.Context(), err)
		r.match([]string{fmt.Sprint(r.first.Warnings())}, "*not a regular file")
		if state, _ := loadPending(r.Directory); state.Error != "" {
			t.Errorf("another node's state was overwritten: %+v", state)
		}
	})
}
