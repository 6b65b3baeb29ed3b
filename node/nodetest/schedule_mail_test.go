package nodetest

import (
	"fmt"
	"math/rand/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// An inboxRecord holds what one user's clients were told, by the nodes of any history.
type inboxRecord struct {
	user   string
	sent   int
	copies map[string]int       // by subject: 1 if acknowledged, 0 if deleted, no entry if unknown
	named  map[issuedUID]string // the first subject that was seen under a UID
	reused map[uint32]string    // by UIDVALIDITY: a UID that has named two messages
}

type issuedUID struct {
	validity uint32
	uid      covey.UID
}

func newInboxRecord(user string) *inboxRecord {
	return &inboxRecord{user: user, copies: make(map[string]int), named: make(map[issuedUID]string), reused: make(map[uint32]string)}
}

// deliver sends new messages until one is acknowledged, and notes its UID.
func (r *inboxRecord) deliver(n *Node) {
	var subject string
	n.cluster.WaitFor("mail is accepted", func() bool {
		r.sent++
		subject = fmt.Sprintf("%s-%d", r.user[:2], r.sent)
		return n.Send(r.user, subject) == nil
	})
	r.copies[subject] = 1
	r.read(n)
}

func (r *inboxRecord) read(n *Node) (list []Mail, validity uint32) {
	n.cluster.WaitFor("the INBOX can be read", func() bool {
		var err error
		list, validity, err = n.Inbox(r.user)
		return err == nil
	})
	for _, m := range list {
		id := issuedUID{validity, m.UID}
		first, seen := r.named[id]
		if !seen {
			r.named[id] = m.Subject
		} else if first != m.Subject {
			r.reused[validity] = fmt.Sprintf("UID %d has named %s and %s", m.UID, first, m.Subject)
		}
	}
	return list, validity
}

// deleteOne also purges the message, so that a merge cannot recognize it among the deleted mail.
func (r *inboxRecord) deleteOne(n *Node, random *rand.Rand) {
	list, _ := r.read(n)
	m := list[random.IntN(len(list))]
	n.cluster.WaitFor("a message is deleted", func() bool { return r.expunge(n, m.UID) == nil })
	r.copies[m.Subject] = 0
	n.cluster.WaitFor("the message is purged", func() bool {
		_, err := Run(n.cluster.t.Context(), n, ops.DeletedPurge, admin.DeletedRequest{Name: r.user})
		return err == nil
	})
}

func (r *inboxRecord) expunge(n *Node, uid covey.UID) error {
	c, err := n.Login(r.user)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, command := range []string{"SELECT INBOX", fmt.Sprintf(`UID STORE %d +FLAGS (\Deleted)`, uid), "EXPUNGE"} {
		if _, err := c.IMAP(command); err != nil {
			return err
		}
	}
	return nil
}

// check compares the INBOX with the record. A UID may have been reused only under an earlier UIDVALIDITY.
func (r *inboxRecord) check(n *Node) {
	t := n.cluster.t
	list, validity := r.read(n)
	got := make(map[string]int)
	for _, m := range list {
		got[m.Subject]++
		if got[m.Subject] > 1 {
			t.Errorf("node %d: %s is duplicated", n.number, m.Subject)
		}
	}
	for subject, want := range r.copies {
		if got[subject] != want {
			t.Errorf("node %d: got %d copies of %s, want %d", n.number, got[subject], subject, want)
		}
	}
	if reuse := r.reused[validity]; reuse != "" {
		t.Errorf("node %d: %s under the current UIDVALIDITY", n.number, reuse)
	}
}
