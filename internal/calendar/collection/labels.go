package collection

import "strings"

// Noun returns the name of a kind in reports for operators.
func (k Kind) Noun() string {
	if k == AddressBook {
		return "address book"
	}
	return "calendar"
}

var nouns = map[Type]string{Event: "event", Task: "task", Journal: "journal entry", Contact: "contact", Group: "contact group"}

// Noun says what was deleted, without revealing its content.
func (d Deleted) Noun() string {
	if d.IsCollection() {
		return d.Key.Kind.Noun()
	}
	return nouns[d.Type]
}

// Label returns a phrase such as "calendar default" for the name of a collection's mailbox. It returns
// the name of a folder unchanged.
func Label(mailbox string) string {
	if mailbox == InboxMailbox {
		return "scheduling inbox"
	}
	for _, kind := range []Kind{Calendar, AddressBook} {
		if name, ok := strings.CutPrefix(mailbox, Key{Kind: kind}.mailboxName()); ok {
			return kind.Noun() + " " + name
		}
	}
	return mailbox
}
