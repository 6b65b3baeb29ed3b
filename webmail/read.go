package webmail

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/unwrap"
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
	Earlier string    // the URL of the page with older messages of the conversation; empty: there are none
	Recent  string    // likewise with newer ones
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

// open finds a message, and removes an opaque signature around it. The view must be closed, but not
// after an error.
func (v *visit) open(folder string, uid covey.UID) (*opened, error) {
	o, err := v.openStored(folder, uid)
	if err != nil {
		return nil, err
	}
	return v.unwrap(o, unwrap.Signed)
}

// An unwrapper is a function of package unwrap.
type unwrapper func(*message.Summary, message.Source) (*message.Summary, message.Source, error)

// unwrap opens containers in a message, and reserves the memory for working on the result. After an
// error the view is closed.
func (v *visit) unwrap(o *opened, open unwrapper) (*opened, error) {
	err := v.reserveMessage(o.sum, len(o.msg.Summary))
	if err == nil {
		o.sum, o.src, err = open(o.sum, o.src)
	}
	if err == nil { // there may be more text now
		err = v.reserveMessage(o.sum, len(o.msg.Summary))
	}
	if err != nil {
		o.view.Close()
		return nil, err
	}
	return o, nil
}

// unwrapAll returns the parts of a message as the reader sees them. Pages and downloads must agree on
// this, because attachments are requested by number.
func unwrapAll(sum *message.Summary, src message.Source) (*message.Summary, message.Source, error) {
	if err := sum.RestoreParts(src); err != nil {
		return nil, src, err
	}
	return unwrap.All(sum, src)
}

// openStored is open for the message as it is stored.
func (v *visit) openStored(folder string, uid covey.UID) (*opened, error) {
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

// requested is opened for the message as it is stored.
func (v *visit) requested() (*opened, error) {
	uid, err := v.uidParam("uid")
	if err != nil {
		return nil, err
	}
	return v.openStored(v.r.FormValue("folder"), uid)
}

// openUnwrapped is opened for the message as the reader sees it.
func (v *visit) openUnwrapped() (*opened, error) {
	o, err := v.requested()
	if err != nil {
		return nil, err
	}
	return v.unwrap(o, unwrapAll)
}

// read shows a message with its conversation, and notes that it was read.
func (v *visit) read() error {
	if len(v.r.URL.RawQuery) > maxPageQuery {
		return problem{Status: http.StatusRequestURITooLong, Text: "This link is too long."}
	}
	o, err := v.requested()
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
	all, err := s.allMembers(&o.msg, t)
	if err != nil {
		return err
	}
	page := messagePage{Folder: s.box.Name, Label: labelOf(s.box.Name), Use: useNames[useOf(&s.box)], Box: uint64(s.box.ID), UIDs: t.here, Flagged: t.flagged}
	named := saidOf(storage.Located{Mailbox: s.box.ID, UID: o.msg.UID}, &o.msg) // not nil: requested has decoded the summary
	list, within := []*said{named}, v.r.FormValue("in") != ""
	if !within {
		if list, err = s.listed(all, named, &page); err != nil {
			return err
		}
	}
	page.Subject = list[0].subject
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
		page.Subject = page.Sheets[0].subject
		page.Back, page.Newer, page.Older = v.again("/message", "in", "", "as", "", "files", "")+"#now", "", ""
	}
	if v.r.Header.Get("Sec-Purpose") == "" {
		read := []storage.Member{named.Member}
		if !within { // else the others are not there to read
			read = append(read, all...)
		}
		s.markRead(read)
	}
	page.Here = v.again("/message") + "#now"
	return v.show("message", page.Subject, s.box.Name, page)
}

// window returns the members of a conversation that the page shows, and fills in the links to the
// others. The parameter skip is the number of newer messages that are left out.
func (v *visit) window(all []storage.Member, page *messagePage) []storage.Member {
	skip, _ := strconv.Atoi(v.r.FormValue("skip")) // 0 if there is none
	if skip < 0 || skip >= len(all) {
		skip = 0
	}
	link := func(skip int) string {
		return v.again("/message", "skip", strconv.Itoa(skip), "at", "", "as", "", "images", "", "files", "")
	}
	end := len(all) - skip
	if end > mostMembers {
		page.Earlier = link(skip + mostMembers)
	}
	if skip > 0 {
		page.Recent = link(max(0, skip-mostMembers))
	}
	return all[max(0, end-mostMembers):end]
}

// listed returns the messages that the page shows, in order. named is the one that the request is for.
func (s *shelf) listed(all []storage.Member, named *said, page *messagePage) ([]*said, error) {
	members := s.v.window(all, page)
	found, err := s.read(members)
	if err != nil {
		return nil, err
	}
	list := s.inOrder(members, found)
	switch at := slices.IndexFunc(list, func(one *said) bool { return s.copies(one, named) }); {
	case slices.ContainsFunc(list, func(one *said) bool { return one.Located == named.Located }):
	case at >= 0:
		list[at] = named // another copy of it was preferred
	case page.Recent == "" || len(list) == 0:
		list = append([]*said{named}, list...) // it is older than what is shown
	}
	return list, nil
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
	for _, name := range []string{"folder", "uid", "top", "q", "after", "row", "at", "in", "as", "images", "skip", "files"} {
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
