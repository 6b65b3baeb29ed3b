package webmail

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/storage"
)

// maxRowMessages is how many of a conversation's newest messages are read to build its list row.
const maxRowMessages = 20

// A folderView renders the conversations of one folder for a request.
type folderView struct {
	v    *request
	view *mailbox.View
	list *conversation.List
	box  storage.Mailbox

	senders *senderCheck
}

// newFolderView returns a folderView that follows the user's conversation view setting.
func newFolderView(v *request, view *mailbox.View) (*folderView, error) {
	all, err := v.mailboxes()
	if err != nil {
		return nil, err
	}
	list, err := conversation.Open(v.r.Context(), view, conversation.Options{
		Account: v.mail, Folders: all, Cache: &v.s.orderCache, Flat: !v.preferences().Conversations, OmitPrefix: true,
	})
	return &folderView{v: v, view: view, list: list, box: view.Mailbox(), senders: senderCheckOf(v)}, err
}

// rows builds one list row per conversation. Each conversation is given by its head, the message
// that represents it in the list. The params are added to the rows' URLs.
func (s *folderView) rows(heads []storage.Message, params ...string) ([]row, error) {
	var members []storage.Member
	threads, locations := make([]*conversation.Thread, len(heads)), make([]storage.Located, len(heads))
	for i := range heads {
		t, err := s.list.Thread(&heads[i])
		if err != nil {
			return nil, err
		}
		locations[i] = storage.Located{Mailbox: s.box.ID, UID: heads[i].UID}
		if threads[i] = t; len(t.Members) > 1 {
			members = append(append(members, t.Members[0]), rowMembers(t)...)
		}
	}
	briefs, err := s.loadBriefs(members)
	if err != nil {
		return nil, err
	}
	headRows := make(map[storage.Located]row, len(heads))
	corrupt, err := s.readableSummaries(locations, func(at storage.Located, m *storage.Message) { headRows[at] = rowOf(s.v.lang, m, &s.box, params...) })
	if err != nil {
		return nil, err
	}
	rows := make([]row, 0, len(heads))
	for i, t := range threads {
		r, ok := headRows[locations[i]]
		if slices.Contains(corrupt, locations[i]) {
			r = rowOf(s.v.lang, &heads[i], &s.box, params...)
		} else if !ok { // the message has just been deleted
			continue
		}
		r.Preview = s.withoutQuote(locations[i], r.quote, r.Preview)
		r.UIDs, r.Unread, r.Flagged = t.UIDs, t.Unread, t.Flagged
		if err := s.describe(&r, t, briefs); err != nil {
			return nil, err
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// describe turns the row of a conversation's head into that of the conversation.
func (s *folderView) describe(r *row, t *conversation.Thread, briefs map[storage.Located]*brief) error {
	list := conversation.Deduplicate(s.list, rowMembers(t), briefs)
	if len(list) < 2 {
		if r.head != nil {
			rowAuthors{s}.show(r, []*brief{r.head})
			r.Subject = s.subjectOf(r.head, []*brief{r.head})
			r.Files = r.head.listsFiles(s)
		}
		return nil
	}
	r.Count, r.More = len(t.Members)-len(rowMembers(t))+len(list), t.Truncated
	rowAuthors{s}.show(r, list)
	if first := briefs[t.Members[0].Located]; first != nil {
		r.Subject = s.subjectOf(first, list)
	}
	r.Files = slices.ContainsFunc(list, func(b *brief) bool { return b.listsFiles(s) })
	return s.showRefusal(r, t, list)
}

// rowMembers returns the messages that a conversation's row is built from.
func rowMembers(t *conversation.Thread) []storage.Member {
	return t.Members[max(0, len(t.Members)-maxRowMessages):]
}

// use returns a folder's special use, such as Sent, which may be guessed from its name.
func (s *folderView) use(id covey.MailboxID) storage.SpecialUse { return s.list.Use(id) }

// isFromUser reports whether the user wrote a message.
func (s *folderView) isFromUser(b *brief) bool {
	from := b.From
	return s.use(b.Mailbox) == storage.Sent || len(from) > 0 && strings.EqualFold(from[0].Mailbox+"@"+from[0].Host, s.v.account.Address.String())
}
