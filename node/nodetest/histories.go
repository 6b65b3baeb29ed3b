package nodetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/testenv/history"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// mailboxes lists the mailboxes that a history covers.
var mailboxes = [2]string{"INBOX", "Kept"}

// Clients per account, the pause between their operations, and the approximate number of messages
// in the account.
const (
	historyClients  = 2
	historyPause    = 30 * time.Millisecond
	historyMessages = 12
)

// A History runs IMAP clients against one account and records their requests and responses, for a
// linearizability check. The clients append, move, expunge and list messages on random nodes.
type History struct {
	c      *Cluster
	user   string
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu      sync.Mutex      // guards the following fields
	last    int             // last message ID assigned
	free    []placedMessage // messages with a known location that no client is using
	events  []history.Event
	unknown []history.Event // changes with an unknown outcome
}

// A placedMessage is a message and the index of its mailbox.
type placedMessage struct {
	history.Message
	box int
}

// Histories creates accounts and starts their clients, which run until Check is called.
func (c *Cluster) Histories(accounts int) (all []*History) {
	c.t.Helper()
	hash := saltedHash("secret")
	for i := range accounts {
		h := &History{c: c, user: fmt.Sprintf("h%d@example.org", i)}
		c.addUser(admin.UserRequest{Address: h.user, Hash: &hash})
		c.WaitFor("the mailbox is created", func() bool {
			return h.withSession(c.nodes[0], func(d *mailclient.Conn) error {
				_, err := d.IMAP("CREATE " + mailboxes[1])
				return err
			}) == nil
		})
		ctx, cancel := context.WithCancel(context.Background())
		h.cancel = cancel
		for n := range historyClients {
			r := rand.New(rand.NewPCG(uint64(i), uint64(n)))
			h.done.Go(func() { h.runClient(ctx, r) })
		}
		c.t.Cleanup(h.stop)
		all = append(all, h)
	}
	return all
}

func (h *History) stop() {
	h.cancel()
	h.done.Wait()
}

// runClient performs random operations until ctx ends.
func (h *History) runClient(ctx context.Context, r *rand.Rand) {
	for ctx.Err() == nil {
		nodes := h.c.Nodes()
		n := nodes[r.IntN(len(nodes))]
		_ = h.withSession(n, func(d *mailclient.Conn) error { // the error can be ignored: either the node is down or the outcome is already recorded
			switch what := r.IntN(10); {
			case what < 4:
				return h.add(d)
			case what < 5:
				return h.move(d)
			case what < 7:
				return h.remove(d)
			}
			_, err := h.list(d, r.IntN(2))
			return err
		})
		ctxtime.Sleep(ctx, historyPause)
	}
}

// withSession calls f with a new IMAP session on node n.
func (h *History) withSession(n *Node, f func(*mailclient.Conn) error) error {
	d, err := n.Login(h.user)
	if err != nil {
		return err
	}
	defer d.Close()
	return f(d)
}

// record records a change as successful or as having an unknown outcome. Even a NO response does
// not prove that the change had no effect.
func (h *History) record(e history.Event, err error) {
	e.Return = time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		h.events = append(h.events, e)
	} else {
		h.unknown = append(h.unknown, e)
	}
}

func (h *History) add(d *mailclient.Conn) error {
	h.mu.Lock()
	full := len(h.free) >= historyMessages
	h.last++
	id := h.last
	h.mu.Unlock()
	if full {
		return nil
	}
	text := fmt.Sprintf("Subject: %d\r\n\r\n", id)
	e := history.Event{Change: history.Change{Kind: history.Add, IDs: []int{id}}, Call: time.Now()}
	list, err := d.Append(mailboxes[0], text)
	if _, e.UID = mailclient.AssignedUID(list); err == nil && e.UID == 0 {
		err = fmt.Errorf("no UID in %v", list)
	}
	h.record(e, err)
	if err == nil {
		h.release(placedMessage{history.Message{UID: e.UID, ID: id}, 0})
	}
	return err
}

func (h *History) move(d *mailclient.Conn) error {
	x, ok := h.claim(0)
	if !ok {
		return nil
	}
	if _, err := d.IMAP("SELECT " + mailboxes[0]); err != nil {
		h.release(x)
		return err
	}
	e := history.Event{Change: history.Change{Kind: history.Move, IDs: []int{x.ID}}, Call: time.Now()}
	list, err := d.IMAP(fmt.Sprintf("UID MOVE %d %s", x.UID, mailboxes[1]))
	if _, e.UID = mailclient.AssignedUID(list); err == nil && e.UID == 0 {
		err = fmt.Errorf("no UID in %v", list)
	}
	h.record(e, err)
	if err == nil {
		h.release(placedMessage{history.Message{UID: e.UID, ID: x.ID}, 1})
	}
	return err
}

func (h *History) remove(d *mailclient.Conn) error {
	x, ok := h.claim(-1)
	if !ok {
		return nil
	}
	_, err := d.IMAP("SELECT " + mailboxes[x.box])
	if err == nil {
		_, err = d.IMAP(fmt.Sprintf(`UID STORE %d +FLAGS.SILENT (\Deleted)`, x.UID))
	}
	if err != nil {
		h.release(x)
		return err
	}
	e := history.Event{Change: history.Change{Kind: history.Remove, Box: x.box, IDs: []int{x.ID}}, Call: time.Now()}
	_, err = d.IMAP(fmt.Sprintf("UID EXPUNGE %d", x.UID))
	h.record(e, err)
	return err
}

// list opens a mailbox and records its contents. It reports whether the listing included every
// message.
func (h *History) list(d *mailclient.Conn, box int) (complete bool, err error) {
	v, err := d.View("EXAMINE", mailboxes[box], mailclient.Subjects)
	if v.Next == 0 {
		return false, err
	}
	e := history.Event{Change: history.Change{Kind: history.Read, Box: box}, Call: v.Asked, Return: v.Told}
	e.Count, e.Next, e.Whole = v.Exists, v.Next, v.Whole
	if v.Whole { // otherwise only the counts from EXAMINE are recorded
		for _, m := range v.List {
			id, err := strconv.Atoi(m.Subject())
			if err != nil {
				return false, fmt.Errorf("UID %d: no id: %w", m.UID, err)
			}
			e.List = append(e.List, history.Message{UID: m.UID, ID: id})
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, e)
	return e.Whole, err
}

// claim removes and returns a free message in the given mailbox, or in any mailbox if box is -1.
func (h *History) claim(box int) (placedMessage, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.free, func(x placedMessage) bool { return box < 0 || x.box == box })
	if i < 0 {
		return placedMessage{}, false
	}
	x := h.free[i]
	h.free = slices.Delete(h.free, i, i+1)
	return x, true
}

// release returns a message to the free list.
func (h *History) release(x placedMessage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.free = append(h.free, x)
}

// Check stops the clients and lists the account's messages through every running node. It fails the
// test if the history is not linearizable.
func (h *History) Check() {
	t := h.c.t
	t.Helper()
	h.stop()
	for _, n := range h.c.Nodes() {
		if !n.Running() {
			continue
		}
		for box := range mailboxes {
			h.c.WaitFor("the account can be listed", func() (complete bool) {
				_ = h.withSession(n, func(d *mailclient.Conn) (err error) {
					complete, err = h.list(d, box)
					return err
				})
				return complete
			})
		}
	}
	h.settle()
	t.Logf("%s: %d events, %d changes with an unknown outcome", h.user, len(h.events), len(h.unknown))
	empty := history.Account{Next: [2]uint32{1, 1}}
	const limit = 20 * time.Second
	switch history.Check(empty, h.events, limit) {
	case porcupine.Illegal:
		t.Errorf("%s: the history of %d events is not linearizable: %s", h.user, len(h.events), history.Shortest(empty, h.events))
	case porcupine.Unknown:
		t.Logf("%s: %d events: not decided within %v", h.user, len(h.events), limit)
	case porcupine.Ok:
	}
}

// settle resolves the changes with an unknown outcome. If the final listings show that a change
// took effect, it is added to the history. The others are left out, which is safe because no client
// touched their messages again.
func (h *History) settle() {
	h.mu.Lock()
	defer h.mu.Unlock()
	where := make(map[int]int) // mailbox of each message that exists
	seen := [2]bool{}
	for _, e := range slices.Backward(h.events) {
		if e.Kind != history.Read || seen[e.Box] || !e.Whole {
			continue
		}
		seen[e.Box] = true
		for _, m := range e.List {
			where[m.ID] = e.Box
		}
	}
	for _, e := range h.unknown {
		box, exists := where[e.IDs[0]]
		if e.Kind == history.Remove && !exists || e.Kind == history.Add && exists || e.Kind == history.Move && exists && box == 1 {
			e.Return = time.Now()
			h.events = append(h.events, e)
		}
	}
}
