package webmail

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/storage"
)

// A brief is a message of a conversation with what lists show of it. It refers to nothing in the
// summary, because a page holds up to a thousand of them.
type brief struct {
	conversation.Header
	msg storage.Message // without its summary

	subject, preview string
	hasFiles         bool
}

// briefOf returns nil if the summary is corrupt.
func briefOf(at storage.Located, m *storage.Message) *brief {
	sum, err := message.DecodeBrief(m.Summary)
	if err != nil {
		return nil
	}
	h := &sum.Header
	one := &brief{msg: *m, hasFiles: briefHasFiles(sum)}
	one.Member = storage.Member{Located: at, Flags: m.Flags.System}
	one.MessageID, one.Date = strings.Clone(h.MessageID), strings.Clone(h.Date)
	one.subject, one.preview = subjectAndPreview(sum)
	one.msg.Summary = nil
	if len(h.From) > 0 {
		a := h.From[0]
		one.From = []message.Address{{Name: strings.Clone(a.Name), Mailbox: strings.Clone(a.Mailbox), Host: strings.Clone(a.Host)}}
	}
	return one
}

// subjectAndPreview returns copies, which do not keep the summary in memory.
func subjectAndPreview(sum *message.Summary) (subject, preview string) {
	return strings.Clone(textclean.Line(sum.Header.SubjectText(), maxSubject)), strings.Clone(textclean.Line(sum.Preview, message.MaxPreview))
}

// briefHasFiles is hasFiles for the result of message.DecodeBrief. Hundreds of parts count as
// attachments.
func briefHasFiles(sum *message.Summary) bool { return sum.Root == nil || hasFiles(sum.Root, 0) }

// summaries calls fn for those of the messages that still exist, with their summaries.
func (s *folderView) summaries(places []storage.Located, fn func(storage.Located, *storage.Message)) error {
	return s.view.Summaries(s.v.r.Context(), places, func(at storage.Located, m *storage.Message) error {
		fn(at, m)
		return nil
	})
}

// summary returns the whole summary of a message, and its encoded size.
func (s *folderView) summary(at storage.Located) (*message.Summary, int, error) {
	var encoded []byte
	found := false
	err := s.summaries([]storage.Located{at}, func(_ storage.Located, m *storage.Message) { encoded, found = m.Summary, true })
	if err == nil && !found {
		err = covey.Errorf(covey.NotFound, "message %d of folder %d", at.UID, at.Mailbox)
	}
	if err != nil {
		return nil, 0, err
	}
	sum, err := message.Decode(encoded)
	return sum, len(encoded), err
}

// loadBriefs returns messages of conversations by their places, without those that are gone or damaged.
func (s *folderView) loadBriefs(list []storage.Member) (map[storage.Located]*brief, error) {
	places, found := make([]storage.Located, len(list)), make(map[storage.Located]*brief, len(list))
	for i, m := range list {
		places[i] = m.Located
	}
	err := s.summaries(places, func(at storage.Located, m *storage.Message) {
		if one := briefOf(at, m); one != nil {
			found[at] = one
		}
	})
	return found, err
}
