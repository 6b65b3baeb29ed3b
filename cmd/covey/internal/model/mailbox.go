package model

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// An item is something that can be in a mailbox: a message, or a report or a reply about it.
type item struct {
	kind    itemKind
	message string
	author  string // of a vacation reply
}

type itemKind string

const (
	original itemKind = "message"
	report   itemKind = "report on"
	reply    itemKind = "vacation reply to"
	farewell itemKind = "administrator's reply to"

	quotaWarning itemKind = "quota warning"
	holdNotice   itemKind = "notice of a hold"
)

func (it item) String() string {
	return strings.TrimSpace(string(it.kind) + " " + it.message + " " + it.author)
}

var (
	messageMark  = regexp.MustCompile(`\[(m[\d.]+)\]`)
	meetingMark  = regexp.MustCompile(`(Canceled|Accepted|Tentative|Declined): \[m`)
	vacationMark = regexp.MustCompile(`(p\d+) is away`)
)

// identify returns the item that a text is. One that is about no known message has no name, and so
// is allowed nowhere.
func identify(text string) item {
	it := item{kind: original}
	if m := messageMark.FindStringSubmatch(text); m != nil {
		it.message = m[1]
	}
	if m := meetingMark.FindStringSubmatch(text); m != nil {
		it.message += "-" + strings.ToLower(m[1])
	}
	header, _, _ := strings.Cut(text, "\r\n\r\n")
	if m := vacationMark.FindStringSubmatch(text); m != nil {
		it.kind, it.author = reply, m[1]
	} else if strings.Contains(text, farewellMark) {
		it.kind = farewell
	} else if strings.Contains(header, "multipart/report") || strings.Contains(header, "Subject: Not sent: ") {
		it.kind = report
	} else if strings.Contains(header, "Subject: Quota warning") {
		it.kind = quotaWarning
	} else if strings.Contains(header, "Subject: Your outbound mail is on hold") {
		it.kind = holdNotice
	}
	return it
}

// A mailbox has the bounds for each item in all of a person's folders, or at a remote address.
type mailbox map[item]*bounds

// bounds limit the number of copies of an item.
type bounds struct {
	min, max int  // in the mailbox now
	kept     int  // the least that an undelete must leave in the mailbox
	total    int  // the most that there can be after any recovery
	open     bool // any number of further copies may have arrived
	seen     bool // a copy has been observed
	deleted  bool // a copy may be among the deleted mail

	copied map[string]int // the part of total that came from each other account or Maildir
}

func (m mailbox) at(it item) *bounds {
	if m[it] == nil {
		m[it] = &bounds{copied: make(map[string]int)}
	}
	return m[it]
}

func (m mailbox) items() []item {
	return slices.SortedFunc(maps.Keys(m), func(a, b item) int { return cmp.Compare(a.String(), b.String()) })
}

// snapshot returns a copy for use as the source of a recovery.
func (m mailbox) snapshot() mailbox {
	clone := make(mailbox)
	for it, b := range m {
		clone[it] = new(*b)
	}
	return clone
}

// add records a copy that must arrive.
func (b *bounds) add() { b.min, b.max, b.kept, b.total = b.min+1, b.max+1, b.kept+1, b.total+1 }

// narrow records that there are n copies and that no more are on their way.
func (b *bounds) narrow(n int) {
	if b.open {
		b.total += n - b.min
	}
	b.min, b.max, b.kept, b.open = n, n, max(b.kept, n), false
}

// recover records that between least and most copies are merged into the mailbox. Only copies that
// it lacks may be added.
func (b *bounds) recover(least, most int) {
	b.min, b.max = max(b.min, least), min(b.total, b.max+most)
	b.kept = max(b.kept, b.min)
}

// copyFrom is like recover for copies from another account or a Maildir. They may or may not be
// recognized as the person's own copies of the same message.
func (b *bounds) copyFrom(source string, least, most int) {
	if most > b.copied[source] {
		b.total += most - b.copied[source]
		b.copied[source] = most
	}
	if b.kept > b.min { // a copy that the person has deleted need not come back this way
		least = 0
	}
	b.recover(least, most)
}
