package webmail

import (
	"errors"
	"net/url"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

// A messagePage is what the page of a message shows, with the conversation that it belongs to.
type messagePage struct {
	Folder, Label, Use string
	Box                uint64
	UIDs               []storage.UIDRange // the messages in this folder, which all that is done is done to
	Back               string             // the list that it was opened from
	Newer, Older       string
	Here               string // this page, to come back to

	Subject string
	Flagged bool
	More    bool      // there are older messages than those that are shown
	Sheets  []sheet   // one for each message
	Later   time.Time // when the message leaves; zero: it has, or is not the user's own
}

// An opened is one message in its folder.
type opened struct {
	view *mailbox.View
	msg  storage.Message
	sum  *message.Summary
	src  message.Source

	whole bool // a letter can keep the message itself, too
}

// open finds the message that a request names. The view must be closed, but not after an
// error.
func (v *visit) open(folder string, uid covey.UID) (*opened, error) {
	view, err := v.mail.Open(v.r.Context(), folder)
	if err != nil {
		return nil, err
	}
	o := &opened{view: view}
	err = view.Messages(v.r.Context(), storage.Query{UIDs: []storage.UIDRange{{First: uid, Last: uid}}, Summary: true}, func(m *storage.Message) error {
		o.msg = *m
		return nil
	})
	if err == nil && (uid == 0 || o.msg.UID != uid) {
		err = covey.Errorf(covey.NotFound, "message %d of %q", uid, folder)
	}
	if err == nil {
		o.sum, err = message.Decode(o.msg.Summary)
	}
	if err == nil {
		err = v.reserveMessage(o.sum, len(o.msg.Summary))
	}
	if err != nil {
		view.Close()
		return nil, err
	}
	o.src = sourceOf(v.r.Context(), view, &o.msg)
	return o, nil
}

// opened is open for the message that a request names by folder and uid.
func (v *visit) opened() (*opened, error) {
	uid, err := v.uidParam("uid")
	if err != nil {
		return nil, err
	}
	return v.open(v.r.FormValue("folder"), uid)
}

// read shows a message with its conversation, and notes that it was read.
func (v *visit) read() error {
	o, err := v.opened()
	if errors.Is(err, covey.NotFound) && v.r.FormValue("in") == "" { // mostly somebody goes back to what he has archived
		if here := v.r.FormValue("folder"); v.has(here) {
			v.tell(note{Text: "That message is not in " + labelOf(here) + " any more."})
			v.see(href("/", "folder", here))
			return nil
		}
	}
	if err != nil {
		return err
	}
	defer o.view.Close()
	s, err := v.shelf(o.view)
	if err != nil {
		return err
	}
	t, err := s.talk(&o.msg)
	if err != nil {
		return err
	}
	found, err := s.read(t.members)
	if err != nil {
		return err
	}
	list := s.inOrder(t.members, found)
	named := &said{storage.Member{Located: storage.Located{Mailbox: s.box.ID, UID: o.msg.UID}, Flags: o.msg.Flags.System}, o.msg, o.sum}
	if len(list) < 2 {
		list = []*said{named}
	}
	inner := display.Choose(o.sum, v.wanted()).Header
	if inner == nil {
		return covey.Errorf(covey.NotFound, "message within message %d", o.msg.UID)
	}
	within := v.r.FormValue("in") != ""
	if within {
		list = []*said{named}
	}
	page := messagePage{
		Folder: s.box.Name, Label: labelOf(s.box.Name), Use: useNames[useOf(&s.box)], Box: uint64(s.box.ID), UIDs: t.here,
		Subject: clean(list[0].sum.Header.SubjectText(), maxSubject), Flagged: t.flagged, More: t.more,
	}
	if page.Sheets, err = s.sheets(list, named); err != nil {
		return err
	}
	if useOf(&s.box) == storage.Sent {
		for _, l := range v.laterLetters() {
			if l.Copy == named.Located {
				page.Later = l.NotBefore
			}
		}
	}
	if err := s.around(&o.msg, t, &page); err != nil {
		return err
	}
	if within {
		page.Subject = clean(inner.SubjectText(), maxSubject)
		page.Back, page.Newer, page.Older = v.again("/message", "in", "", "as", "")+"#now", "", ""
	}
	if v.r.Header.Get("Sec-Purpose") == "" {
		read := []storage.Member{named.Member}
		if !within { // else the others are not there to read
			read = append(read, t.members...)
		}
		s.markRead(read)
	}
	page.Here = v.again("/message") + "#now"
	return v.show("message", page.Subject, s.box.Name, page)
}

// has reports whether the user has a folder.
func (v *visit) has(folder string) bool {
	all, err := v.mail.List(v.r.Context())
	return err == nil && slices.ContainsFunc(all, func(f mailbox.Folder) bool { return f.Name == folder })
}

// markRead notes that messages were read, whatever folder they are in. They can be read all the same if
// that fails.
func (s *shelf) markRead(list []storage.Member) {
	unread := make(map[covey.MailboxID][]storage.UIDRange)
	for _, m := range list {
		if m.Flags&covey.Seen == 0 && s.use(m.Mailbox) != storage.Drafts {
			unread[m.Mailbox] = append(unread[m.Mailbox], storage.UIDRange{First: m.UID, Last: m.UID})
		}
	}
	for id, uids := range unread {
		seen := mailbox.Flags{UIDs: sorted(uids), Op: storage.AddFlags, Flags: covey.Flags{System: covey.Seen}}
		if err := s.store(id, seen); err != nil {
			s.v.s.log.Debug("messages stay unread", "account", s.v.account.Address.String(), "err", err)
		}
		s.v.known = nil // the number of unread ones is another
	}
}

// store changes flags of messages in any folder.
func (s *shelf) store(id covey.MailboxID, change mailbox.Flags) error {
	view := s.view
	if id != s.box.ID {
		f := s.folders[id]
		if f == nil {
			return covey.Errorf(covey.NotFound, "folder %d", id)
		}
		other, err := s.v.mail.Open(s.v.r.Context(), f.Name)
		if err != nil {
			return err
		}
		defer other.Close()
		view = other
	}
	_, err := view.Store(s.v.r.Context(), change)
	return err
}

// again returns a URL about the same message with another path, and some parameters changed.
func (v *visit) again(path string, change ...string) string {
	q := make(url.Values)
	for _, name := range []string{"folder", "uid", "top", "q", "after", "row", "at", "in", "as", "images"} {
		if value := v.r.FormValue(name); value != "" {
			q.Set(name, value)
		}
	}
	for i := 0; i < len(change); i += 2 {
		if q.Del(change[i]); change[i+1] != "" {
			q.Set(change[i], change[i+1])
		}
	}
	return path + "?" + q.Encode()
}

// around fills in what leads back, and to the conversations before and behind, or to the other hits of a search.
func (s *shelf) around(m *storage.Message, t *talk, page *messagePage) error {
	v, uid := s.v, m.UID
	if q := v.r.FormValue("q"); q != "" {
		page.Back = href("/search", "q", q, "after", v.r.FormValue("after")) + "#m" + number(s.box.ID) + "-" + number(uid)
		if err := s.amongHits(m, t, page); err != nil {
			v.s.log.Debug("no other hits beside a message", "err", err)
		}
		return v.r.Context().Err()
	}
	page.Back = href("/", "folder", page.Folder)
	top, err := v.uidParam("top")
	if first := s.list.place(top); err != nil || first < s.list.place(uid) || first == s.list.len() {
		top = 0
	} else {
		page.Back = href("/", "folder", page.Folder, "before", number(s.list.uid(first+1)))
	}
	page.Back += "#m" + number(t.head)
	at := s.list.place(t.head)
	newer, _, err := s.walk(at+1, true, 1)
	if err != nil || s.view.Seq(t.head) == 0 {
		return err
	}
	older, _, err := s.walk(at-1, false, 1)
	if len(newer) > 0 {
		page.Newer = messageURL(page.Folder, newer[0].UID, s.listedFrom(newer[0].UID, top)...)
	}
	if len(older) > 0 {
		page.Older = messageURL(page.Folder, older[0].UID, s.listedFrom(older[0].UID, top)...)
	}
	return err
}

// listedFrom returns the parameter that says from which page of the list a conversation was opened, for a link from
// another one, whose page begins at the message top; 0: it is the first. If that page may not have both, the new one begins
// with the conversation.
func (s *shelf) listedFrom(head, top covey.UID) []string {
	first := s.list.len()
	if top > 0 {
		first = s.list.place(top)
	}
	if at := s.list.place(head); at > first || first-at >= pageRows { // each row has one message at least
		top = head
	}
	return []string{"top", number(top)}
}

// messageURL returns where a message is shown, at the first one of its conversation that is unread. more
// are parameters.
func messageURL(folder string, uid covey.UID, more ...string) string {
	return href("/message", append([]string{"folder", folder, "uid", number(uid)}, more...)...) + "#now"
}
