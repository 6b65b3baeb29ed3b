package restore

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/collection/objecttest"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

func (c *testCluster) objects(a transfer.Account) objecttest.Account {
	return objecttest.Open(c.t, transfer.Objects{Client: c.mail, Account: a})
}

func TestRestoreKeepsCollections(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	old := newCluster(t, 1)
	a := old.addAccount("a")
	old.put(a, "INBOX", text("mail"))
	old.backup()
	old.objects(a).Set("Büro/a=1", "Büro/gone=1", "contacts/b=Zoë")
	old.backup()
	old.objects(a).Set("Büro/a=2")
	old.objects(a).Remove("Büro/gone")
	token := must(old.objects(a).Collection(ctx, objecttest.Key("Büro"))).Token()
	src := old.backup()
	equal(t, "messages in the run", src.Info().Messages, 1)
	equal(t, "folders in the run", len(must(src.Source(a).Folders(ctx))), 1)

	fresh := newCluster(t, 2)
	nothing := func(context.Context, covey.ShardID) error { return nil }
	lost := LostShards{IDs: []covey.ShardID{1}, Directory: old.dir.Dump, Mail: old.mail, Prepare: nothing, Open: nothing}
	equal(t, "messages of the cluster", must(Cluster(ctx, src, NewCluster{fresh.dir, fresh.mail}, nil)).Messages, 1)
	equal(t, "problems of the shard", len(must(Shards(ctx, src, lost, nil)).Problems), 0)
	for _, c := range []*testCluster{fresh, old} {
		objects := c.objects(c.locate(a))
		objects.Set("Büro/later=1")
		objects.Expect("Büro/a=2", "Büro/later=1", "contacts/b=Zoë")
		equal(t, "folders", len(c.folders(c.locate(a))), 1)
		if _, err := must(objects.Collection(ctx, objecttest.Key("Büro"))).Changes(ctx, token, 0); !errors.Is(err, collection.ErrToken) {
			t.Errorf("a token from before the restore: %v", err)
		}
	}
}

func TestMergeObjects(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	a, other := c.addAccount("a"), c.addAccount("other")
	c.put(a, "INBOX", text("mail"))
	objects := c.objects(a)
	objects.Set("work/a=1", "contacts/deleted=1", "contacts/edited=1", "contacts/same=1")
	src := c.backup()
	objects.Remove("work", "contacts/deleted")
	objects.Set("contacts/edited=2")

	equal(t, "one folder", c.merge(src, a, Filter{Folder: "INBOX"}).Objects, ObjectReport{})
	run := func(o MergeOptions) ObjectReport {
		o.Mail = c.mail
		return must(must(Select(t.Context(), src, a, Filter{})).Merge(t.Context(), o)).Objects
	}
	equal(t, "another account", run(MergeOptions{To: other}), ObjectReport{Omitted: true})
	c.objects(other).Expect()
	equal(t, "dry run for a purged account", run(MergeOptions{SameOwner: true, DryRun: true}).Restored, 4)

	got := c.merge(src, a, Filter{}).Objects
	equal(t, "whole account", got, ObjectReport{Counts: Counts{Restored: 2, Present: 1, Bytes: got.Bytes}, Different: 1, Collections: 1})
	objects.Expect("work/a=1", "contacts/deleted=1", "contacts/edited=2", "contacts/same=1")
}

// An edit deletes the body that the backup is about to read.
func TestBackupHasAnObjectThatIsBeingEdited(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	a := c.addAccount("a")
	objects := c.objects(a)
	server := transfertest.Server(c.shards)
	edits := 0
	c.mail = transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		if edits < 40 {
			edits++
			objects.Set(fmt.Sprint("default/a=", edits))
		}
		return server.Serve(ctx, shard, request)
	})
	saved := must(c.backup().Account(t.Context(), a))
	equal(t, "objects", saved.Collections[0].Messages, 1)
}

func TestRestoreLeavesOutTheOutbox(t *testing.T) {
	t.Parallel()
	ctx, key := t.Context(), objecttest.Key("work")
	old := newCluster(t, 1)
	a := old.addAccount("a")
	old.objects(a).Set("work/a=1")
	name := must(must(old.objects(a).Collection(ctx, key)).Entries(ctx))[0].Name
	data := must(old.objects(a).Get(ctx, key, name)).Data
	must(old.objects(a).Put(ctx, collection.Put{Key: key, Name: name, Data: data, Private: []byte("p"), Announce: []byte("n")}))

	fresh := newCluster(t, 1)
	equal(t, "problems", len(must(Cluster(ctx, old.backup(), NewCluster{fresh.dir, fresh.mail}, nil)).Problems), 0)
	objects := fresh.objects(fresh.locate(a))
	equal(t, "private data", string(must(objects.Get(ctx, key, name)).Private), "p")
	equal(t, "announcements", len(must(objects.Announcements(ctx))), 0)
}
