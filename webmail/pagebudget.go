package webmail

import (
	"errors"
	"strings"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/webmail/display"
	"github.com/covey-mail/covey/webmail/unwrap"
)

// Limits of one conversation page, in bytes. A message that does not fit is a link to a page on
// which it comes first.
const (
	maxPageInput  = 4 << 20   // of mail that the page and its frames convert
	maxPageMarkup = 3 << 20   // of HTML generated from the messages; a longer text goes into a frame
	maxFolded     = 256 << 10 // of collapsed messages that are converted before the user expands them

	maxListedFiles = 500     // attachments of one message; a link leads to the next ones
	maxCalendarSum = 1 << 20 // of the calendars of one message that are shown as cards
	maxDataURL     = 64 << 10
	maxPageQuery   = 16 << 10 // of the request's query string, which most links on the page repeat

	streamedShare = 8 // images and containers are only copied or scanned, and count for an eighth
	summaryWeight = 8 // a summary is decoded into a much larger tree
	markupCopies  = 4 // of generated HTML: its buffer, and those of the template
)

// A pageBudget is what a conversation page may still spend. Its numbers can become negative.
type pageBudget struct{ input, markup, folded int64 }

func newPageBudget() pageBudget {
	return pageBudget{input: maxPageInput, markup: maxPageMarkup, folded: maxFolded}
}

// errOverBudget means that a message, or its text, does not fit into the page.
var errOverBudget = errors.New("over the budget of the page")

// spend charges input to the budget. Required input is charged even if it does not fit.
func (b *pageBudget) spend(n int64, required bool) error {
	if !required && (n > b.input || b.markup <= 0) {
		return errOverBudget
	}
	b.input -= n
	return nil
}

// structureCost returns the input that it takes to find out what a message has to show.
func structureCost(sum *message.Summary) int64 {
	return min(sum.HeaderSize(), maxHeader) + restoredSize(sum) + unwrap.Size(sum.Root)/streamedShare
}

// bodyCost returns the input that it takes to show a message's body and invitations.
func bodyCost(shown *display.Shown) int64 {
	text, images := shown.Sizes()
	return text + images/streamedShare + calendarSize(shown)
}

func calendarSize(shown *display.Shown) (n int64) {
	for _, f := range shown.Invitations {
		n += f.Size
	}
	return min(n, maxCalendarSum)
}

// markupSize estimates the HTML of a message without its text and attachments. Escaping makes a
// byte five at most.
func (s *messageView) markupSize() int64 {
	n := 3000 + 8*len(s.Here)
	for _, h := range s.Heads {
		for _, p := range h.People {
			n += 5*(len(p.Name)+len(p.Address)) + 12
		}
	}
	for i := range s.Invitations {
		c := &s.Invitations[i]
		n += 1000 + len(c.Details) + 5*(len(c.Summary)+len(c.Where)+len(strings.Join(c.Guests, ", ")))
	}
	return int64(n)
}

func (a *attachment) markupSize() int64 {
	return int64(200 + 5*len(a.Name) + len(a.URL) + 2*len(a.Picture) + len(a.Read))
}

// A limitedText collects at most limit bytes, and then fails with errOverBudget.
type limitedText struct {
	text  strings.Builder
	limit int64
}

// Write implements io.Writer.
func (t *limitedText) Write(p []byte) (int, error) {
	if int64(t.text.Len()+len(p)) > t.limit {
		return 0, errOverBudget
	}
	t.text.Grow(len(p)) // doubles, where Write would grow by a quarter and leave more garbage
	return t.text.Write(p)
}
