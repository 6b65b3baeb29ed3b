package demo

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
)

const (
	sessionTimeout = 5 * time.Second // long enough for an election
	maxBodyBytes   = 256             // more than any body of the trickle
	maxMessages    = 20_000          // so that a forgotten demo does not fill the disk
)

// A Count says what has become of the messages of a Trickle.
type Count struct {
	Acknowledged int // got a 250 reply
	ReadBack     int // of those, were fetched with the same body
	Missing      int // of those, were not in the Inbox when it was last read
	Failed       int // got an error or no reply; a real sender would retry them
}

// String mentions missing and failed messages only if there are any.
func (c Count) String() string {
	text := fmt.Sprintf("%d acknowledged, %d read back", c.Acknowledged, c.ReadBack)
	if c.Missing > 0 {
		text += fmt.Sprintf(", %d missing from the Inbox", c.Missing)
	}
	if c.Failed > 0 {
		text += fmt.Sprintf(", %d not acknowledged", c.Failed)
	}
	if c.Acknowledged == maxMessages {
		text += ", finished sending"
	}
	return text
}

// A Trickle sends messages to bob and reads them back. The zero value is ready to use. It is not safe
// for concurrent use.
type Trickle struct {
	count   Count
	turn    int             // selects the next server
	bodies  []string        // of the acknowledged messages
	found   map[string]bool // the bodies in the Inbox, up to lastUID
	lastUID imap.UID
}

// Step sends a message through one of the servers, and reads new mail through the next.
func (t *Trickle) Step(ctx context.Context, servers []Server) Count {
	if len(servers) == 0 {
		return t.count
	}
	if len(t.bodies) < maxMessages {
		t.send(ctx, servers[t.turn%len(servers)])
	}
	t.turn++
	count, _ := t.Read(ctx, servers[t.turn%len(servers)]) // a failure shows as fewer messages read back
	return count
}

// Recheck makes the next successful read fetch and count all messages again. It returns the count so far.
func (t *Trickle) Recheck() Count {
	t.found = nil
	t.lastUID = 0
	return t.count
}

func (t *Trickle) send(ctx context.Context, s Server) {
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	id := rand.Text() // mail from an earlier run must not count
	header := fmt.Sprintf("From: Covey <%s>\r\nTo: %s\r\nSubject: Message %d\r\n\r\n", sender, bob, t.turn+1)
	body := fmt.Sprintf("Sent through %s with the code %s.\r\n", s.SMTP, id)
	if err := s.send(ctx, bob, commonHeader(id, time.Now())+header+body); err != nil {
		t.count.Failed++
		return
	}
	t.bodies = append(t.bodies, body)
	t.count.Acknowledged++
}

// Read fetches the messages that have not been read yet. The count is valid even with an error.
func (t *Trickle) Read(ctx context.Context, s Server) (Count, error) {
	unread := max(len(t.bodies)-len(t.found), 0)
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout+time.Duration(unread)*2*time.Millisecond)
	defer cancel()
	if err := s.withIMAP(ctx, bob, t.fetch); err != nil {
		return t.count, err
	}
	t.count.ReadBack = 0
	for _, body := range t.bodies {
		if t.found[body] {
			t.count.ReadBack++
		}
	}
	t.count.Missing = t.count.Acknowledged - t.count.ReadBack
	return t.count, nil
}

func (t *Trickle) fetch(c *imapclient.Client) error {
	if _, err := c.Select("INBOX", &imap.SelectOptions{ReadOnly: true}).Wait(); err != nil {
		return err
	}
	body := &imap.FetchItemBodySection{Specifier: imap.PartSpecifierText, Peek: true, Partial: &imap.SectionPartial{Size: maxBodyBytes}}
	options := &imap.FetchOptions{UID: true, BodySection: []*imap.FetchItemBodySection{body}}
	messages, err := c.Fetch(imap.UIDSet{{Start: t.lastUID + 1}}, options).Collect()
	if err != nil {
		return err
	}
	if t.found == nil {
		t.found = make(map[string]bool)
	}
	for _, m := range messages {
		t.found[string(m.FindBodySection(body))] = true
		t.lastUID = max(t.lastUID, m.UID)
	}
	return nil
}
