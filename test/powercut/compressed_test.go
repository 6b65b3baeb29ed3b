package powercut

import (
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/test/process"
)

// deliverUntilFull delivers mail until the node defers a message for lack of disk space, and
// returns the number of messages that it accepted.
func (l *ledger) deliverUntilFull(t *testing.T, node *process.Node, r *rand.Rand) int {
	t.Helper()
	before := l.count()
	var err error
	for err == nil {
		err = l.session(r, node.Addr("smtp"), "EHLO", users, nil)
	}
	if code := mailclient.Code(err); code != "452" && code != "451" {
		t.Fatalf("delivery ended with %v, want a deferral\n%s", err, node.Log())
	}
	return l.count() - before
}

// Deleting mail frees space on a disk that is full of compressed mail, without a command from the
// operator. The messages compress to about half and a third of them are deleted, so a plain copy of
// what remains in a segment is larger than the segment.
func TestDiskFilledWithCompressedMail(t *testing.T) {
	rounds(t)
	const diskSize = 96 << 20
	bin := build(t)
	d := newDisk(t, diskSize)
	node := begin(t, bin, filepath.Join(d.dir, "data"))
	defer node.Kill()
	l, r := newLedger(), rand.New(rand.NewPCG(1, 0))
	for l.deliverUntilFull(t, node, r) > 0 {
		// Compression makes room for more. The command may fail once there is nothing left to gain.
		out, err := node.Covey(t.Context(), "", "compact")
		t.Logf("%d messages; covey compact: %v\n%s", l.count(), err, out)
		wait(time.Second, node) // the node checks its free space four times per second
	}
	if plain, compressed := process.Segments(node.Data); compressed < 4*plain {
		t.Fatalf("the disk is full with only %d of %d segments compressed\n%s", compressed, plain+compressed, node.Log())
	}
	full := l.count()

	for _, user := range users[:len(users)/3] {
		for range 4 { // each time, two thirds of what is left
			if err := l.eat(node.Addr("pop3"), user); err != nil {
				t.Fatalf("delete the mail of %s: %v\n%s", user, err, node.Log())
			}
		}
	}
	// A node that frees only its reserve, or one segment, would accept a few messages too.
	servertest.WaitFor(t, "a tenth as much mail to be accepted again", func() bool {
		l.deliverUntilFull(t, node, r)
		return l.count() >= full+full/10
	})
	l.mustVerify(t, node)
	if out, err := node.Covey(t.Context(), "", "check"); err != nil {
		t.Errorf("check: %v\n%s", err, out)
	}
}
