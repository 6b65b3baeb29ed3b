package webmail

import (
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A row is a message or conversation in a list. It is built from summaries, and from the previewCache
// where those are not enough.
type row struct {
	Box      uint64 // folder ID; set only in search results
	UID      covey.UID
	UIDs     []storage.UIDRange // the messages that actions on this row apply to
	URL      string
	Names    string // authors, or recipients in Sent and Drafts
	Count    int    // messages in the conversation; 0 for a single message
	More     bool   // Count is only a lower bound
	Subject  string
	Preview  string
	Date     time.Time
	Unread   bool
	Flagged  bool
	Answered bool
	Files    bool
	Badge    string    // in search results, the folder's label; in Sent, "Scheduled" if not yet sent
	Until    time.Time // when a snoozed message returns

	Suspicious bool   // an opened message would warn about its sender, whom Names shows by address
	head       *brief // nil if the summary is corrupt

	// Set only in search results.
	Selection string // the form value that selects the result
	Marked    markedText
	Open      bool // shown in the reading pane
	quote     previewKey
	use       string // like listPage.Use, for the row's own folder
}

// rowOf builds the row for a message, even one with a corrupt summary. It adds params to the URL.
func rowOf(lang *i18n.Language, m *storage.Message, box *storage.Mailbox, params ...string) row {
	r := row{
		UID: m.UID, UIDs: []storage.UIDRange{{First: m.UID, Last: m.UID}}, URL: messageURL(box.Name, m.UID, params...), Date: m.Date,
		Unread: m.Flags.System&covey.Seen == 0, use: useNames[mailbox.UseOf(box)],
		Flagged: m.Flags.System&covey.Flagged != 0, Answered: m.Flags.System&covey.Answered != 0,
	}
	if box.Name == storage.Inbox && isBackFromSnooze(m) {
		r.Badge = lang.T("Back from snooze")
	}
	sum, err := message.DecodeBrief(m.Summary)
	if err != nil {
		r.Subject = lang.T("(corrupt message)")
		return r
	}
	r.head = newBrief(storage.Located{Mailbox: box.ID, UID: m.UID}, m, sum)
	r.Subject, r.Preview = r.head.subject, r.head.preview
	r.Files, r.quote = r.head.hasFiles, r.head.quote
	from := sum.Header.From
	if use := mailbox.LikelyUse(box); use == storage.Sent || use == storage.Drafts {
		from = slices.Concat(sum.Header.To, sum.Header.Cc, sum.Header.Bcc)
		if use == storage.Drafts {
			r.URL = href("/write", "draft", decimal(m.UID), "next", href("/", "folder", box.Name))
		}
	}
	r.Names = strings.Clone(shortNames(from))
	return r
}

// maxRowNames is the number of names shown in a row.
const maxRowNames = 3

// shortNames returns the first few display names, separated by commas.
func shortNames(list []message.Address) string {
	text := ""
	for i, a := range list {
		if i == maxRowNames {
			return text + " …"
		}
		if i > 0 {
			text += ", "
		}
		text += displayName(&a)
	}
	return text
}

// displayName returns the display name of an address, or the address itself if it has none.
func displayName(a *message.Address) string {
	if name := textclean.Line(a.NameText(), 200); name != "" {
		return name
	}
	if a.Host == "" {
		return textclean.Line(a.Mailbox, addrlist.MaxAddress)
	}
	return addrlist.Of(a)
}
