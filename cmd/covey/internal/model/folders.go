package model

import (
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

// A stored is a message in a folder.
type stored struct {
	item
	folder string // quoted for IMAP
	uid    uint32
}

func (s stored) String() string { return fmt.Sprintf("%s (%s, UID %d)", s.item, s.folder, s.uid) }

// imap runs commands that must succeed.
func (w *world) imap(c *mailclient.Conn, commands ...string) (last []mailclient.Response) {
	for _, command := range commands {
		var err error
		last, err = c.IMAP(command)
		w.must(err)
	}
	return last
}

// read returns the messages in all of a person's folders.
func (w *world) read(p *person) (list []stored) {
	c := w.mustLogin("imap", p)
	defer c.Close()
	for _, r := range w.imap(c, `LIST "" "*" RETURN (STATUS (MESSAGES))`) {
		status, ok := strings.CutPrefix(r.Text, "STATUS ")
		folder, count, _ := strings.Cut(status, " (MESSAGES ")
		if !ok || count == "0)" {
			continue
		}
		v, err := c.View("EXAMINE", folder, mailclient.Texts)
		w.must(err)
		for _, m := range v.List {
			list = append(list, stored{identify(m.Text), folder, m.UID})
		}
	}
	return list
}

// appendMessage is "append PERSON MESSAGE plain|no-id once|twice".
func (w *world) appendMessage(args []string) bool {
	p := w.user(args[0])
	if p == nil {
		return false
	}
	m := w.newMessage(args[1], nil)
	if m == nil {
		return false
	}
	c := w.mustLogin("imap", p)
	defer c.Close()
	for range copies(args[3]) {
		_, err := c.Append(`INBOX "05-Jan-2026 10:00:00 +0000"`, m.text(p.address, args[2]))
		w.must(err)
		p.mail.at(item{kind: original, message: m.name}).add()
	}
	return true
}

func copies(word string) int {
	if word == "twice" {
		return 2
	}
	return 1
}

// withMessage opens the folder that has a person's message. It reports false if there is none.
func (w *world) withMessage(args []string, fn func(*person, *mailclient.Conn, stored)) bool {
	p, it := w.user(args[0]), item{kind: original, message: args[1]}
	if p == nil || p.mail[it] == nil || p.mail[it].min == 0 {
		return false
	}
	list := w.checkMailbox(p)
	s := list[slices.IndexFunc(list, func(s stored) bool { return s.item == it })]
	c := w.mustLogin("imap", p)
	defer c.Close()
	w.imap(c, "SELECT "+s.folder)
	p.snoozed = slices.DeleteFunc(p.snoozed, func(other item) bool { return other == it })
	fn(p, c, s)
	return true
}

// moveTo moves a message out of the selected folder, and selects the destination.
func (w *world) moveTo(c *mailclient.Conn, s stored, folder string) stored {
	if strings.Trim(s.folder, `"`) == folder {
		return s
	}
	_, _ = c.IMAP("CREATE " + folder) // it may exist
	_, s.uid = mailclient.AssignedUID(w.imap(c, fmt.Sprintf("UID MOVE %d %s", s.uid, folder)))
	w.imap(c, "SELECT "+folder)
	return s
}

// fileMessage is "file PERSON MESSAGE". It moves the message to another folder.
func (w *world) fileMessage(args []string) bool {
	return w.withMessage(args, func(_ *person, c *mailclient.Conn, s stored) { w.moveTo(c, s, "Work") })
}

// deleteMessage is "delete PERSON MESSAGE directly|through-trash". It deletes one copy.
func (w *world) deleteMessage(args []string) bool {
	return w.withMessage(args, func(p *person, c *mailclient.Conn, s stored) {
		if args[2] == "through-trash" {
			s = w.moveTo(c, s, "Trash")
		}
		w.imap(c, fmt.Sprintf(`UID STORE %d +FLAGS.SILENT (\Deleted)`, s.uid), "EXPUNGE")
		b := p.mail[s.item]
		b.min, b.max, b.deleted, p.hasDeleted = b.min-1, b.max-1, true, true
	})
}
