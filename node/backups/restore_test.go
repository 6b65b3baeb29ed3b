package backups

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

// A restoreTest is a cluster with one account, whose two messages were backed up and then deleted.
type restoreTest struct {
	*testCluster
	*Service
	shards  *mailboxtest.Cluster
	mail    *transfer.Client
	account admin.Account
	request admin.BackupRestoreRequest
}

func newRestoreTest(t *testing.T) *restoreTest {
	dir := directorytest.New(t)
	c := &restoreTest{testCluster: newTestCluster(t), shards: mailboxtest.New(t, directorytest.Shards)}
	c.Service, c.mail = c.nodes[0].Service, transfertest.Client(c.shards)
	c.cfg.Transfer, c.cfg.Dump = transfertest.Server(c.shards).Serve, dir.Dump
	a := directorytest.Add(t, dir, "ann@example.org", "")
	c.account = admin.Account{ID: a.ID, Shard: a.Shard, Address: a.Address.String(), Created: a.Created}
	placed := []storage.Placed{c.deliver(storage.Inbox), c.deliver("Work")}
	c.request.Run = c.backUp()
	for _, p := range placed {
		c.apply(storage.Expunge{Account: a.ID, Mailbox: p.Mailbox, UIDs: []storage.UIDRange{{First: p.UID, Last: p.UID}}})
	}
	return c
}

func (c *restoreTest) apply(cmd storage.Command) *storage.Result {
	c.t.Helper()
	results, err := c.mail.Apply(c.t.Context(), c.account.Shard, cmd)
	must(c.t, err)
	must(c.t, results[0].Err)
	return results[0]
}

func (c *restoreTest) deliver(folder string) storage.Placed {
	ctx, a := c.t.Context(), c.account
	c.apply(storage.CreateMailbox{Account: a.ID, Name: folder, Time: c.shards.Now(), IfMissing: true})
	up, err := c.mail.Upload(ctx, a.Shard, strings.NewReader("Subject: "+folder+"\r\n\r\nHello.\r\n"))
	must(c.t, err)
	id, err := c.mail.NewDeliveryID(ctx, a.Shard)
	must(c.t, err)
	return c.apply(storage.Deliver{
		ID: id, Time: c.shards.Now(), Heading: up.Heading, Summary: up.Summary, Body: up.Body, Recipients: []storage.Recipient{{Account: a.ID, Mailbox: folder}},
	}).Placed[0]
}

// backUp adds a run to the repository, and returns its ID.
func (c *restoreTest) backUp() string {
	result, err := c.repo.Run(c.t.Context(), backup.Cluster{Mail: c.mail, Directory: c.cfg.Dump}, backup.RunOptions{LowMemory: true})
	must(c.t, err)
	return result.Info.ID
}

func (c *restoreTest) corruptRun(id string) {
	name := filepath.Join(c.dest, "runs", id)
	must(c.t, errors.Join(os.Remove(name), os.WriteFile(name, []byte("not a manifest"), 0o600)))
}

// messages counts the messages that the account has now.
func (c *restoreTest) messages() (n int64) {
	listing, err := c.mail.Folders(c.t.Context(), transfer.Account{ID: c.account.ID, Shard: c.account.Shard})
	must(c.t, err)
	for _, f := range listing.Folders {
		n += int64(f.Messages)
	}
	return n
}

// readers counts the markers that protect a run from pruning.
func (c *restoreTest) readers() int {
	entries, _ := os.ReadDir(filepath.Join(c.dest, "readers")) // it may not exist
	return len(entries)
}

func TestRestoreAddsOnlyWhatIsMissing(t *testing.T) {
	c := newRestoreTest(t)
	for _, step := range []struct {
		name, folder             string
		dryRun                   bool
		restored, present, total int64
	}{
		{name: "a dry run", dryRun: true, restored: 2},
		{name: "one folder", folder: "Work", restored: 1, total: 1},
		{name: "the rest", restored: 1, present: 1, total: 2},
		{name: "again", present: 2, total: 2},
	} {
		c.request.Folder, c.request.DryRun = step.folder, step.dryRun
		got, err := c.Restore(t.Context(), c.account, c.request)
		if total := c.messages(); err != nil || !got.Complete || got.Restored != step.restored || got.Present != step.present || total != step.total {
			t.Errorf("%s: got %+v, %v, and %d messages; want %+v", step.name, got, err, total, step)
		}
	}
}

func TestFailedRestoreAddsNothing(t *testing.T) {
	for _, tt := range []struct {
		name  string
		setUp func(*restoreTest)
		want  error
	}{
		{"backups are off", func(c *restoreTest) { c.set(admin.BackupRequest{State: admin.BackupOff}) }, covey.NotFound},
		{"the cluster secret is another", func(c *restoreTest) { c.secrets = []peer.Secret{newSecret(c.t)} }, covey.Denied},
		{"the destination is not mounted", func(c *restoreTest) { must(c.t, os.RemoveAll(c.dest)) }, covey.NotFound},
		{"the run is unknown", func(c *restoreTest) { c.request.Run = "yesterday" }, covey.NotFound},
		{"the run is corrupt", func(c *restoreTest) { c.corruptRun(c.request.Run) }, covey.Corrupt},
		{"the folder is unknown", func(c *restoreTest) { c.request.Folder = "Play" }, covey.NotFound},
		{"the address has a new owner", func(c *restoreTest) { c.account.ID++ }, covey.NotFound},
		{"the account ID has been reused", func(c *restoreTest) { c.account.Created = c.account.Created.Add(time.Hour) }, covey.NotFound},
		{"the shard cannot be read", func(c *restoreTest) {
			c.cfg.Transfer = func(context.Context, covey.ShardID, []byte) ([]byte, error) { return nil, covey.Corrupt }
		}, covey.Corrupt},
		{"the node has no memory to spare", func(c *restoreTest) {
			c.cfg.Reserve = func(context.Context) (*memory.Reservation, error) { return nil, covey.Limit }
		}, covey.Limit},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newRestoreTest(t)
			tt.setUp(c)
			got, err := c.Restore(t.Context(), c.account, c.request)
			if total := c.messages(); !errors.Is(err, tt.want) || got.Restored != 0 || total != 0 {
				t.Errorf("got %+v, %v, and %d messages; want %v", got, err, total, tt.want)
			}
		})
	}
}

func TestIncompleteRestoreReleasesItsResourcesAndCanBeRepeated(t *testing.T) {
	c, budget := newRestoreTest(t), memory.New(1<<30, time.Minute)
	c.cfg.Reserve = func(ctx context.Context) (*memory.Reservation, error) { return budget.Reserve(ctx, 1<<20) }
	c.shards.Fail(func(_ covey.ShardID, cmd storage.Command) error {
		if c.readers() != 1 || budget.Stats().Used == 0 {
			t.Errorf("during the restore: %d readers, memory %+v", c.readers(), budget.Stats())
		}
		if _, isLock := cmd.(storage.ChangeRecords); isLock { // without it, the restore would not start
			return nil
		}
		return covey.DiskFull
	})
	if got, err := c.Restore(t.Context(), c.account, c.request); err != nil || got != (admin.BackupRestored{Failed: 2}) {
		t.Errorf("with a full disk: %+v, %v", got, err)
	}
	if c.readers() != 0 || budget.Stats().Used != 0 {
		t.Errorf("after the restore: %d readers, memory %+v", c.readers(), budget.Stats())
	}
	c.shards.Fail(nil)
	if got, err := c.Restore(t.Context(), c.account, c.request); err != nil || !got.Complete || c.messages() != 2 {
		t.Errorf("the second attempt: %+v, %v", got, err)
	}
}

// The destination may be read-only, or mounted so as a precaution.
func TestRestoreWorksIfTheRunCannotBeProtected(t *testing.T) {
	c := newRestoreTest(t)
	readers := filepath.Join(c.dest, "readers")
	must(t, errors.Join(os.RemoveAll(readers), os.WriteFile(readers, nil, 0o600))) // permissions would not stop root
	if got, err := c.Restore(t.Context(), c.account, c.request); err != nil || !got.Complete || c.messages() != 2 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestRunsListsOwnAndCorruptRuns(t *testing.T) {
	c := newRestoreTest(t)
	older, newer := c.request.Run, c.backUp()
	check := func(cluster covey.ClusterID, want ...string) {
		t.Helper()
		runs, err := c.Runs(t.Context(), []string{cluster.String()})
		var got []string
		for _, r := range runs {
			if r.Corrupt {
				r.ID += " corrupt"
			}
			got = append(got, r.ID)
		}
		if err != nil || runs == nil || !slices.Equal(got, want) {
			t.Errorf("cluster %s has the runs %q, %v; want %q", cluster, got, err, want)
		}
	}
	other := covey.ClusterID{2}
	check(c.id, newer, older)
	check(other)
	c.corruptRun(older) // its cluster is now unknown
	check(other, older+" corrupt")

	must(t, os.RemoveAll(c.dest))
	if _, err := c.Runs(t.Context(), nil); !errors.Is(err, covey.NotFound) {
		t.Errorf("without the repository: %v", err)
	}
	c.set(admin.BackupRequest{State: admin.BackupOff})
	check(c.id)
}
