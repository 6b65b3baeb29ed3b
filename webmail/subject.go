package webmail

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/storage"
)

// conversationSubjects chooses the subject of a conversation, for its row and its page.
type conversationSubjects struct{ *folderView }

// subjectOf returns the subject of a conversation. The list holds its newest messages, and may include first.
func (s *folderView) subjectOf(first *brief, list []*brief) string {
	c := conversationSubjects{s}
	current := c.current(first, list)
	if !c.endsInBounce(list) {
		return current.subject
	}
	return c.notDelivered(current)
}

// notDelivered returns the subject for a bounce, given the original or a report about it.
func (s conversationSubjects) notDelivered(b *brief) string {
	subject := b.subject
	if b.report != noReport {
		subject = b.reportedSubject
	}
	return s.v.lang.T("Not delivered: {subject}", cmp.Or(subject, s.v.lang.T("(no subject)")))
}

// current returns the message that started the current topic, because its subject has no "Re:".
func (s conversationSubjects) current(first *brief, list []*brief) *brief {
	if first.hasEvent {
		return s.latestOfMeeting(first, list)
	}
	current := first
	for _, b := range list {
		switch {
		case !s.changesTopic(current, b):
		case isSameTopic(first.subject, b.subject):
			current = first
		default:
			current = b
		}
	}
	return current
}

// latestOfMeeting returns the latest update or answer, because "Accepted" must not stand for a later refusal.
func (s conversationSubjects) latestOfMeeting(first *brief, list []*brief) *brief {
	for _, b := range slices.Backward(list) {
		ownAnswer := b.isAnswer && !first.isAnswer && s.isFromUserOrAlias(b) // an organizer has only answers
		if b.hasEvent && !s.isFromUser(b) && !ownAnswer {
			return b
		}
	}
	return first
}

// changesTopic reports whether someone has given b another subject than current has. A report or an
// automatic reply, such as "Out of office", starts no topic.
func (s conversationSubjects) changesTopic(current, b *brief) bool {
	if b.report != noReport || s.use(b.Mailbox) == storage.Drafts || isSameTopic(current.subject, b.subject) {
		return false
	}
	return !s.cachedFact(b, autoReplyFact, func(o *openMessage) (bool, error) {
		header, err := o.header()
		return isAutoReply(header), err
	})
}

// endsInBounce reports whether the newest message is a bounce. Drafts and other reports do not count,
// because a delay for one recipient must not hide the failure for another.
func (s conversationSubjects) endsInBounce(list []*brief) bool {
	for _, b := range slices.Backward(list) {
		if s.isBounce(b) {
			return true
		}
		if b.report == noReport && s.use(b.Mailbox) != storage.Drafts {
			break
		}
	}
	return false
}

func (s conversationSubjects) isBounce(b *brief) bool {
	return b.report != noReport && s.cachedFact(b, bounceFact, func(o *openMessage) (bool, error) {
		return reportsFailure(o, b.report)
	})
}

// headings returns the text to show above each message at which the subject changes, by anchorOf.
func (s conversationSubjects) headings(title string, list []*brief) map[string]string {
	headings := make(map[string]string)
	if len(list) < 2 {
		return headings
	}
	topic := title
	if s.endsInBounce(list) { // the title is the bounce's
		topic = list[0].subject
	}
	for _, b := range list {
		switch {
		case s.isBounce(b):
			headings[anchorOf(b.Located)] = s.notDelivered(b)
		case b.report != noReport:
			headings[anchorOf(b.Located)] = b.subject
		case !isSameTopic(topic, b.subject) && !isSameTopic(b.subject, topic):
			headings[anchorOf(b.Located)] = b.subject
			topic = b.subject
		}
	}
	return headings
}

// isAutoReply reports whether a header marks an automatic reply (RFC 3834 section 5, and older conventions).
func isAutoReply(header []byte) bool {
	value := func(name string) string { return strings.ToLower(rawheader.Get(header, name)) }
	return strings.HasPrefix(value("Auto-Submitted"), "auto-replied") || value("Precedence") == "auto_reply" ||
		value("X-Autoreply") != "" || value("X-Autorespond") != ""
}

const (
	subjectTag = `\[[^\[\]]*\]|【[^【】]*】|\{[^{}]*\}|\*+[^*]{1,20}\*+|\((?:fwd|ext\pL*)\)`

	// replyPrefix matches "Re:", "Re[2]:" and their translations.
	replyPrefix = `(?:re|fwd?|aw|wg|sv|vs|vb|vl|tr|rv|res|enc|r|i|rif|ref|antw|antwort|doorst|odp|pd|ynt|ilt|va|ext|external|отв|ответ|на|απ|σχετ|` +
		`回复|回覆|答复|答覆|转发|轉寄|轉發|返信|転送|회신|답장|전달)(?:\[\d+\]|\(\d+\)|\^\d+)?\.?[\s\p{Zs}]*[:：]`
)

var (
	subjectMarks = regexp.MustCompile(`^(?:[\s\p{Zs}]*(?:` + subjectTag + `|` + replyPrefix + `))+|(?:(?:` + subjectTag + `)\s*)+$`)

	// subjectLabel matches any prefix of a few words, such as "Automatic reply:" in any language.
	subjectLabel = regexp.MustCompile(`^(?:[\pL\pM-]+[\s\p{Zs}]*){1,4}[:：]`)

	// formerSubject matches the convention for changing the subject: "Dinner, was: Lunch".
	formerSubject = regexp.MustCompile(`\s(?:was|war|etait)\b`)
)

// maxSubjectLabels limits the searches for subjectLabel in one subject.
const maxSubjectLabels = 3

// isSameTopic reports whether a later subject adds nothing to an earlier one but prefixes and tags. It
// ignores white space, quotation marks, case and accents. The later one may be cut off, or empty.
func isSameTopic(earlier, later string) bool {
	if strings.TrimPrefix(later, "Re: ") == strings.TrimPrefix(earlier, "Re: ") { // most replies need no search
		return true
	}
	topic := condensed(subjectMarks.ReplaceAllString(textclean.Fold(earlier), ""))
	later = subjectMarks.ReplaceAllString(textclean.Fold(later), "")
	for range maxSubjectLabels {
		if strings.HasPrefix(topic, strings.TrimRight(condensed(later), ".…")) {
			return true
		}
		label := subjectLabel.FindString(strings.TrimSpace(later))
		if label == "" || formerSubject.MatchString(label) {
			break
		}
		later = subjectMarks.ReplaceAllString(strings.TrimSpace(later)[len(label):], "")
	}
	return false
}

// condensed returns s without white space and quotation marks, which mail clients rewrite.
func condensed(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.White_Space, unicode.Quotation_Mark) {
			return -1
		}
		return r
	}, s)
}
