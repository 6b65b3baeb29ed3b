package collection

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// Clients see these names, and those from SharedName, beside the account's own collections. No collection
// can be created with them.
const (
	InboxName      = "schedule-inbox"
	OutboxName     = "schedule-outbox"
	ColleaguesName = "domain-colleagues"
)

const sharedPrefix = "shared-by-"

// SharedName returns the name that an owner's calendar has for other users.
func SharedName(owner covey.AccountID, name string) string {
	return fmt.Sprintf("%s%d-%s", sharedPrefix, uint64(owner), name)
}

// ParseSharedName is the inverse of SharedName.
func ParseSharedName(shared string) (owner covey.AccountID, name string, ok bool) {
	rest, ok := strings.CutPrefix(shared, sharedPrefix)
	if !ok {
		return 0, "", false
	}
	number, name, _ := strings.Cut(rest, "-")
	id, err := strconv.ParseUint(number, 10, 64)
	return covey.AccountID(id), name, err == nil && number[0] != '0'
}

func reservedName(name string) bool {
	_, _, shared := ParseSharedName(name)
	return shared || name == InboxName || name == OutboxName || name == ColleaguesName
}

// GeneratedContact returns an object for a vCard that is not stored.
func GeneratedContact(name string, data []byte, modified time.Time) Object {
	e := &Entry{Name: name, Type: Contact, Size: int64(len(data)), content: digestOf(data), modified: modified.Unix()}
	return Object{Entry: e, Data: data}
}

// Masked returns a copy of e for someone who sees only part of the content. It has no schedule tag, and an
// ETag that is not derived from the content. It cannot be read.
func (e *Entry) Masked() *Entry {
	masked := *e
	masked.content = digestOf(fmt.Appendf(nil, "%d %d", e.Seq, e.modified))
	masked.scheduleTag = ""
	return &masked
}
