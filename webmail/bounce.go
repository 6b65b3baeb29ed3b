package webmail

import (
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/webmail/display"
)

// A reportKind says what a summary reveals about a report. Only the content says whether it is a bounce.
type reportKind uint8

const (
	noReport     reportKind = iota
	statusReport            // a delivery status notification (RFC 3464)
	receipt                 // a disposition notification (RFC 8098)
	daemonNotice            // free text from a mail server, as Exim and qmail write it
)

// maxStatusBytes limits how much of a delivery status is searched for a failed recipient.
const maxStatusBytes = 64 << 10

func reportKindOf(sum *message.Summary) reportKind {
	switch from := sum.Header.From; {
	case sum.Root == nil:
		return noReport
	case statusPart(sum.Root) != nil:
		return statusReport
	case sum.Root.Media == "multipart/report" && strings.HasSuffix(strings.ToLower(sum.Root.Param("report-type")), "disposition-notification"):
		return receipt
	case len(from) > 0 && strings.EqualFold(from[0].Mailbox, "mailer-daemon"):
		return daemonNotice
	}
	return noReport
}

// statusPart returns the delivery status of a report, or nil. It ignores a report that is attached to a message.
func statusPart(root *message.Part) *message.Part {
	for _, p := range root.Parts {
		if p.Media == "message/delivery-status" || p.Media == "message/global-delivery-status" {
			return p
		}
	}
	return nil
}

// reportedSubject returns the subject of the message that a report is about, or else that of the report.
func reportedSubject(sum *message.Summary) string {
	subject := sum.Header.SubjectText()
	if i := slices.IndexFunc(sum.Root.Parts, func(p *message.Part) bool { return p.Message != nil }); i >= 0 {
		subject = sum.Root.Parts[i].Message.Header.SubjectText()
	}
	return strings.Clone(textclean.Line(bouncePrefix.ReplaceAllString(subject, ""), maxSubject))
}

var (
	bouncePrefix   = regexp.MustCompile(`^(?:Not delivered|Delayed|Undeliverable|Rejected)(?:: |$)`)
	failedAction   = regexp.MustCompile(`(?im)^Action:[ \t]*failed`) // RFC 3464 section 2.3.3
	failureSubject = regexp.MustCompile(`(?i)fail|undeliver|returned|not delivered`)
	delaySubject   = regexp.MustCompile(`(?i)delay|warning|temporar`)
)

// reportsFailure reports whether a report says that delivery has failed permanently.
func reportsFailure(o *openMessage, kind reportKind) (bool, error) {
	subject := o.sum.Header.SubjectText()
	switch kind {
	case statusReport:
		r, err := display.Leaf{Part: statusPart(o.sum.Root)}.Open(o.src)
		if err != nil {
			return false, err
		}
		status, err := io.ReadAll(io.LimitReader(r, maxStatusBytes))
		return failedAction.Match(status), err
	case receipt: // Sieve's reject has the same disposition as a message that was deleted unread
		return strings.HasPrefix(subject, "Rejected:"), nil
	}
	header, err := o.header()
	hasFailed := rawheader.Get(header, "X-Failed-Recipients") != ""
	return hasFailed || failureSubject.MatchString(subject) && !delaySubject.MatchString(subject), err
}
