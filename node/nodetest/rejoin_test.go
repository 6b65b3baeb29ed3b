package nodetest

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A splitPair is a pair whose main node is about to be left behind.
type splitPair struct {
	*Cluster
	old, survivor *Node
}

func newSplitPair(t *testing.T, configure func(*node.Config)) splitPair {
	c := Started(t, 2, Options{Shards: 2, Configure: configure})
	p := splitPair{c, c.nodes[0], c.nodes[1]}
	sendToAll(p.old, "before")
	return p
}

func (p splitPair) split() {
	paired(p.Cluster, p.old, p.survivor)
	p.Unplug(p.old)
}

// takeOver kills both nodes, ends the partition and recovers the cluster on the standby.
func (p splitPair) takeOver() {
	p.t.Helper()
	p.old.Kill()
	p.survivor.Kill()
	p.Heal()
	if _, err := node.Recover(p.t.Context(), p.survivor.Config, admin.RecoverRequest{Survivors: []string{p.survivor.Name()}}); err != nil {
		p.t.Fatal(err)
	}
	p.survivor.Start()
}

func (p splitPair) rejoin() admin.RejoinReport {
	p.t.Helper()
	r, err := node.Rejoin(p.t.Context(), p.old.Config, node.RejoinOptions{})
	if err != nil || len(r.Problems) > 0 {
		p.t.Fatalf("rejoin: %+v, %v", r, err)
	}
	return r
}

func (p splitPair) session(n *Node, user string, commands ...string) (c *mailclient.Conn) {
	p.t.Helper()
	var err error
	p.WaitFor(user+" can log in", func() bool { c, err = n.Login(user); return err == nil })
	p.t.Cleanup(c.Close)
	for _, cmd := range commands {
		if _, err := c.IMAP(cmd); err != nil {
			p.t.Fatalf("%s: %v", cmd, err)
		}
	}
	return c
}

// expect checks the subjects in a folder on the survivor, including duplicates.
func (p splitPair) expect(user, folder string, want ...string) {
	p.t.Helper()
	v, err := p.session(p.survivor, user).View("EXAMINE", folder, mailclient.Subjects)
	var got []string
	for _, m := range v.List {
		got = append(got, m.Subject())
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		p.t.Errorf("%s of %s: got %q, %v; want %q", folder, user, got, err, want)
	}
}

// deleteForGood empties a user's INBOX on the survivor, and purges the deleted copies.
func (p splitPair) deleteForGood(user string) {
	p.session(p.survivor, user, "SELECT INBOX", `STORE 1:* +FLAGS (\Deleted)`, "EXPUNGE")
	MustRun(p.t, p.survivor, ops.DeletedPurge, admin.DeletedRequest{Name: user})
}

func (p splitPair) moveAway(n *Node, user string) {
	to := 3 - n.Shard(user)
	p.WaitFor(user+" has moved", func() bool {
		_, err := Run(p.t.Context(), n, ops.UserMove, admin.MoveRequest{Address: user, Shard: to})
		return err == nil
	})
}

func TestRejoinMergesByIdentity(t *testing.T) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		p, u, hash := newSplitPair(t, nil), Users(), saltedHash("secret")
		old, survivor := p.old, p.survivor
		// A move needs the standby, which therefore goes back to an earlier copy afterwards.
		paired(p.Cluster, old, survivor)
		survivor.Stop()
		rollBack := backUp(t, survivor)
		survivor.Start()
		p.moveAway(old, u[1])
		p.split()
		sendToAll(old, "alone")
		c := p.session(old, u[0], "CREATE Work/Plans", "SELECT INBOX", "COPY 1 Archive", "MOVE 1 Work/Plans")
		large := "Subject: large\r\n\r\n" + strings.Repeat("0123456789abcdef\r\n", 200_000)
		if _, err := c.Append(`Work/Plans (\Flagged urgent) "03-Feb-2020 04:05:06 +0000"`, large); err != nil {
			t.Fatal(err)
		}
		p.addUserThrough(old, admin.UserRequest{Address: "new@example.org", Hash: &hash})
		p.WaitFor("mail is accepted", func() bool { return old.Send("new@example.org", "for the old side") == nil })

		survivor.Kill()
		rollBack()
		p.takeOver()
		p.addUserThrough(survivor, admin.UserRequest{Address: "new@example.org", Hash: &hash}) // with the same ID
		p.deleteForGood(u[1])
		p.moveAway(survivor, u[2])
		MustRun(t, survivor, ops.UserRename, admin.RenameRequest{Address: u[3], To: "renamed@example.org"})
		MustRun(t, survivor, ops.UserRemove, admin.Name{Name: u[4]})
		MustRun(t, survivor, ops.UserPurge, admin.Name{Name: u[5]})
		p.addUserThrough(survivor, admin.UserRequest{Address: u[5], Hash: &hash})

		r := p.rejoin()
		if r.Merged != 8 || len(r.Unowned) != 2 || r.Unowned[0].Address != u[5] || !r.Unowned[0].Purged ||
			r.Unowned[1].Address != "new@example.org" || r.Unowned[1].Purged || r.Unowned[1].Messages != 1 {
			t.Fatalf("report: %+v", r)
		}
		if len(r.Removed) != 1 || r.Removed[0].Address != u[4] {
			t.Errorf("removed accounts in the report: %+v, want %s", r.Removed, u[4])
		}
		p.expect(u[0], "INBOX", "before", "alone")
		p.expect(u[0], "Work/Plans", "large")
		p.expect(u[0], "Archive")
		list, err := p.session(survivor, u[0], "EXAMINE Work/Plans").IMAP("FETCH 1 (FLAGS INTERNALDATE RFC822.SIZE)")
		for _, want := range []string{`\Flagged`, "urgent", "3-Feb-2020 04:05:06", fmt.Sprint(len(large))} {
			if got := fmt.Sprint(list); err != nil || !strings.Contains(got, want) {
				t.Errorf("the merged message lacks %s: %s, %v", want, got, err)
			}
		}
		p.expect(u[1], "INBOX", "alone")
		p.expect(u[2], "INBOX", "before", "alone")
		p.expect("renamed@example.org", "INBOX", "before", "alone")
		p.expect(u[5], "INBOX")
		p.expect("new@example.org", "INBOX")

		stopped, err := node.OpenStopped(t.Context(), r.OldData)
		if err != nil {
			t.Fatal(err)
		}
		found, err := stopped.FindAccount(t.Context(), fmt.Sprint("id:", r.Unowned[1].ID))
		if err := errors.Join(err, stopped.Close()); err != nil || found.Current == nil {
			t.Errorf("find the account without an owner in the old data: %+v, %v", found, err)
		}
		aside := old.Config
		aside.Node.Data = r.OldData
		if _, err := node.Start(t.Context(), aside); !errors.Is(err, covey.Denied) {
			t.Errorf("start a node on the old data: %v, want a refusal", err)
		}

		// The command can be repeated before and after the new node has started.
		p.deleteForGood(u[6])
		for range 2 {
			if r := p.rejoin(); r.Merged != 0 || len(r.Unowned) != 2 {
				t.Errorf("report of a later run: %+v", r)
			}
			old.Start()
			paired(p.Cluster, survivor, old)
			old.Stop()
		}
		p.expect(u[6], "INBOX")

		// The earlier rejoin is not repeated once this node is the main node again.
		old.Start()
		paired(p.Cluster, survivor, old)
		startSwitch(survivor, old)
		awaitSwitched(p.Cluster, old, survivor)
		old.Stop()
		if _, err := node.Rejoin(t.Context(), old.Config, node.RejoinOptions{}); err == nil || !strings.Contains(err.Error(), "this node is the main node") {
			t.Errorf("rejoin the current main node: %v", err)
		}
	})
}

func (p splitPair) mail(n *Node) *transfer.Client {
	client := admin.NewClient(n.Config.Node.Data)
	p.t.Cleanup(func() { client.Close() })
	return transfer.NewClient(client.Transfer)
}

// enqueue adds a message to the delivery queue of the shard that the user is not in.
func (p splitPair) enqueue(n *Node, user, subject string) {
	p.t.Helper()
	ctx, mail, a := p.t.Context(), p.mail(n), MustRun(p.t, n, ops.UserShow, admin.Name{Name: user})
	up, err := mail.Upload(ctx, 3-a.Shard, strings.NewReader("Subject: "+subject+"\r\n\r\nbody\r\n"))
	id, idErr := mail.NewDeliveryID(ctx, 3-a.Shard)
	if err := errors.Join(err, idErr); err != nil {
		p.t.Fatal(err)
	}
	results, err := mail.Apply(ctx, 3-a.Shard, storage.Deliver{
		ID: id, Time: a.Created, Sender: "carol@example.net", Heading: up.Heading, Summary: up.Summary, Body: up.Body,
		Rest: []storage.Rest{{Shard: a.Shard, Account: a.ID, Mailbox: storage.Inbox, Address: user}},
	})
	if err != nil || results[0].Err != nil {
		p.t.Fatalf("enqueue: %+v, %v", results, err)
	}
}

func TestRejoinMergesQueues(t *testing.T) {
	takesLong(t)
	dns, mx := dnsstub.Start(t, time.Minute), mxstub.New(t, mxstub.Config{Name: "mx.d0.example"})
	at := mx.Listen("127.0.0.1:0")
	dns.Set("d0.example", "MX", "10 mx.d0.example.")
	dns.Set("mx.d0.example", "A", at.Addr().String())
	p := newSplitPair(t, func(cfg *node.Config) {
		cfg.Outbound = node.OutboundConfig{Resolver: []string{dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}}
	})
	old, survivor, u, remote := p.old, p.survivor, Users(), &elsewhere{Cluster: p.Cluster, t: t}
	remote.servers = append(remote.servers, mx)
	MustRun(t, old, ops.QueueHold, admin.HoldRequest{Hold: true})
	remote.submit(old, u[0], 0, "before")
	p.split()
	remote.submit(old, u[0], 0, "alone")
	// The cluster's delivery queue will retry this message's ID for a local recipient.
	var id covey.DeliveryID
	err := p.mail(old).Outgoing(t.Context(), old.Shard(u[0]), func(o *storage.OutgoingMessage) error { id = o.ID; return nil })
	if err != nil {
		t.Fatal(err)
	}
	deliverLocally := func() {
		mail, a := p.mail(survivor), MustRun(t, survivor, ops.UserShow, admin.Name{Name: u[0]})
		up, err := mail.Upload(t.Context(), a.Shard, strings.NewReader("Subject: retried\r\n\r\nbody\r\n"))
		if err == nil {
			_, err = mail.Apply(t.Context(), a.Shard, storage.Deliver{
				ID: id, Time: a.Created, Heading: up.Heading, Summary: up.Summary, Body: up.Body,
				Recipients: []storage.Recipient{{Account: a.ID, Mailbox: storage.Inbox}},
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	// Both sides complete these deliveries.
	for _, user := range u[1:3] {
		p.enqueue(old, user, "twice")
		awaitSubjects(old, user, "before", "twice")
	}
	p.enqueue(old, u[3], "waiting") // the node is killed before its next pass, or else has delivered it
	p.takeOver()
	for _, user := range u[1:3] {
		p.enqueue(survivor, user, "twice")
		awaitSubjects(survivor, user, "before", "twice")
	}
	p.session(survivor, u[2], "SELECT INBOX", `STORE 2 +FLAGS (\Deleted)`, "EXPUNGE")
	MustRun(t, survivor, ops.QueueHold, admin.HoldRequest{})
	outbound := func() []admin.Outgoing {
		return MustRun(t, survivor, ops.OutgoingMail, admin.OutgoingRequest{Shard: survivor.Shard(u[0])}).Messages
	}
	p.WaitFor("the older outbound message is sent", func() bool { return len(outbound()) == 0 })

	deliverLocally()
	if r := p.rejoin(); r.Merged != 1 || r.Outbound != 1 || r.AlreadyHeld != 0 {
		t.Errorf("report: %+v", r)
	}
	deliverLocally()
	p.expect(u[0], "INBOX", "before", "retried")
	p.expect(u[1], "INBOX", "before", "twice")
	p.expect(u[2], "INBOX", "before")
	p.expect(u[3], "INBOX", "before", "waiting")
	if m := outbound(); len(m) != 1 || m[0].Recipients[0].State != "held" || remote.copies(0, "alone") != 0 {
		t.Fatalf("outbound queue: %+v; want the newer message on hold", m)
	}
	MustRun(t, survivor, ops.OutgoingMail, admin.OutgoingRequest{Shard: survivor.Shard(u[0]), Change: admin.ReleaseOutgoing})
	p.WaitFor("the newer outbound message is sent", func() bool { return len(outbound()) == 0 && remote.copies(0, "alone") == 1 })
	if r := p.rejoin(); r.Merged != 0 || r.Outbound != 0 {
		t.Errorf("report of a later run: %+v", r)
	}
}

// A failingFS fails every change of a name or a directory after a number of them.
type failingFS struct {
	durable.FS
	left int
}

var errCrash = errors.New("simulated crash")

func (f *failingFS) step(do func() error) error {
	if f.left--; f.left < 0 {
		return errCrash
	}
	return do()
}

func (f *failingFS) Rename(from, to string) error {
	return f.step(func() error { return f.FS.Rename(from, to) })
}

func (f *failingFS) SyncDir(name string) error {
	return f.step(func() error { return f.FS.SyncDir(name) })
}

func TestRejoinIsInterrupted(t *testing.T) {
	takesLong(t)
	p := newSplitPair(t, nil)
	old, ctx := p.old, t.Context()
	paired(p.Cluster, old, p.survivor)
	if _, err := node.Rejoin(ctx, old.Config, node.RejoinOptions{}); !errors.Is(err, node.ErrLocked) {
		t.Fatalf("rejoin a running node: %v", err)
	}
	old.Stop()
	if _, err := node.Rejoin(ctx, old.Config, node.RejoinOptions{}); err == nil || !strings.Contains(err.Error(), "no takeover") {
		t.Fatalf("rejoin without a takeover: %v", err)
	}
	old.Start()
	p.split()
	sendToAll(old, "alone")
	p.takeOver()
	secret, err := os.ReadFile(p.secret)
	if err = errors.Join(err, os.WriteFile(old.Config.Node.Data+"/cluster.secret", secret, 0o600)); err != nil {
		t.Fatal(err)
	}
	old.Config.Cluster.SecretFile = ""

	full := func(string) (int64, error) { return 0, nil }
	for _, free := range []func(string) (int64, error){full, nil} {
		for steps := 0; ; steps++ {
			_, err := node.Rejoin(ctx, old.Config, node.RejoinOptions{System: node.System{FS: &failingFS{durable.OS(), steps}, Free: free}})
			if free != nil && errors.Is(err, covey.DiskFull) || free == nil && err == nil {
				break
			} else if !errors.Is(err, errCrash) {
				t.Fatalf("rejoin, interrupted after %d steps: %v", steps, err)
			}
		}
		if free == nil {
			break
		}
		if err := old.TryStart(ctx); err == nil || !strings.Contains(err.Error(), "covey cluster rejoin") {
			t.Fatalf("start during an unfinished rejoin: %v", err)
		}
	}
	for _, user := range Users() {
		p.expect(user, "INBOX", "before", "alone")
	}
	old.Start()
	paired(p.Cluster, p.survivor, old)
}
