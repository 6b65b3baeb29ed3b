package webmail

import (
	"errors"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/visible"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/storage"
)

// A brief holds the few fields shown for a message in a list or when it is collapsed. They are
// copied from the much larger message.Summary so that it can be freed; pages hold many briefs.
type brief struct {
	conversation.Header
	msg              storage.Message // without its summary
	subject, preview string
	quote            previewKey
	hasFiles         bool
	hidesFiles       bool // hasFiles is not reliable; see listsFiles
	hasEvent         bool
	isAnswer         bool   // a response to an invitation, or a proposal of another time
	staysOpen        bool   // expanded even if it has been read
	isSuspicious     bool   // see row.Suspicious; set by rowAuthors
	listName         string // see listNameOf
	report           reportKind
	reportedSubject  string // set for a report
}

// briefOf returns the brief of a message, or nil if its summary is corrupt.
func briefOf(at storage.Located, m *storage.Message) *brief {
	sum, err := message.DecodeBrief(m.Summary)
	if err != nil {
		return nil
	}
	return newBrief(at, m, sum)
}

func newBrief(at storage.Located, m *storage.Message, sum *message.Summary) *brief {
	h := &sum.Header
	b := &brief{msg: *m, quote: previewKeyOf(m, sum)}
	b.Member = storage.Member{Located: at, Flags: m.Flags.System}
	b.MessageID, b.Date = strings.Clone(h.MessageID), strings.Clone(h.Date)
	b.subject, b.preview = subjectAndPreview(sum)
	b.hasFiles = true // DecodeBrief omits the structure of a message with hundreds of parts
	if sum.Root != nil {
		b.hasFiles = visible.HasFiles(sum.Root)
		b.hidesFiles = visible.HidesFiles(sum.Root)
		b.setEvent(imip.Find(sum.Root))
	}
	b.listName = listNameOf(h)
	if b.report = reportKindOf(sum); b.report != noReport {
		b.reportedSubject = reportedSubject(sum)
	}
	b.msg.Summary = nil
	if len(h.From) > 0 {
		a := h.From[0]
		b.From = []message.Address{{Name: strings.Clone(a.Name), Mailbox: strings.Clone(a.Mailbox), Host: strings.Clone(a.Host)}}
	}
	return b
}

// setEvent describes the message's calendar part, which may be nil.
func (b *brief) setEvent(p *message.Part) {
	if p == nil {
		return
	}
	method := strings.ToUpper(p.Param("method"))
	b.hasEvent = true
	b.isAnswer = method == "REPLY" || method == "COUNTER"
}

// subjectAndPreview returns copies of the subject and preview, so that the summary can be freed.
func subjectAndPreview(sum *message.Summary) (subject, preview string) {
	return strings.Clone(textclean.Line(sum.Header.SubjectText(), maxSubject)), strings.Clone(textclean.Line(sum.Preview, message.MaxPreview))
}

// listsFiles reports whether the opened message lists a file. Only an opaque signature makes it read the message.
func (b *brief) listsFiles(s *folderView) bool {
	if !b.hidesFiles {
		return b.hasFiles
	}
	return s.cachedFact(b, filesFact, func(o *openMessage) (bool, error) { return visible.ListsFiles(o.sum, o.src) })
}

// summaries calls fn for each of the given messages that still exists, with its summary.
func (s *folderView) summaries(locations []storage.Located, fn func(storage.Located, *storage.Message)) error {
	garbled := make(map[storage.Located]storage.Message) // corrected after the query, which should not wait for content
	err := s.view.Summaries(s.v.r.Context(), locations, func(at storage.Located, m *storage.Message) error {
		if len(garbled) < maxCorrections && message.MayNeedCorrection(m.Summary) {
			garbled[at] = *m
		} else {
			fn(at, m)
		}
		return nil
	})
	for at, m := range garbled {
		s.correctEnvelope(&m)
		fn(at, &m)
	}
	return err
}

// maxCorrections limits the headers that one call of summaries reads.
const maxCorrections = 2 * pageRows

// correctEnvelope replaces the summary in m if an earlier version stored its header in the wrong charset.
// The stored summary cannot change, because it is also IMAP's ENVELOPE. If the message cannot be read
// within previewTimeout, m stays as it is.
func (s *folderView) correctEnvelope(m *storage.Message) {
	if !message.MayNeedCorrection(m.Summary) {
		return
	}
	ctx, cancel := s.previewContext()
	defer cancel()
	corrected, err := message.CorrectEnvelope(m.Summary, s.view.Source(ctx, m))
	if err != nil {
		s.v.s.log.Debug("cannot read a message for its header", "account", s.v.account.Address.String(), "err", err)
		return
	}
	m.Summary = corrected
}

// readableSummaries is like summaries, but skips and returns the messages in corrupt packs. It may
// call fn twice for a message.
func (s *folderView) readableSummaries(locations []storage.Located, fn func(storage.Located, *storage.Message)) (corrupt []storage.Located, err error) {
	if err := s.summaries(locations, fn); !errors.Is(err, storage.ErrCorruptPack) {
		return nil, err
	}
	for _, at := range locations {
		err := s.summaries([]storage.Located{at}, fn)
		if errors.Is(err, storage.ErrCorruptPack) {
			corrupt = append(corrupt, at)
		} else if err != nil {
			return nil, err
		}
	}
	return corrupt, nil
}

// summary returns the fully decoded summary of a message and its encoded size.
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

// loadBriefs returns the messages' briefs by location, skipping deleted and corrupt messages.
func (s *folderView) loadBriefs(list []storage.Member) (map[storage.Located]*brief, error) {
	locations, found := make([]storage.Located, len(list)), make(map[storage.Located]*brief, len(list))
	for i, m := range list {
		locations[i] = m.Located
	}
	_, err := s.readableSummaries(locations, func(at storage.Located, m *storage.Message) {
		if b := briefOf(at, m); b != nil {
			found[at] = b
		}
	})
	return found, err
}
