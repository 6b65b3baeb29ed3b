package storage

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
)

// A collection is a hidden mailbox that holds a calendar or an address book. Its messages are called
// objects. This package stores them like mail and does not interpret them.

// Collection is the special use of every collection. CreateMailbox rejects it.
const Collection = Archive + 1

// CollectionMark starts the name of every collection and the Prefix of every object. CleanName rejects
// it, so no mail command can name a collection, and no header field starts with it.
const CollectionMark = "\x02"

// IsObject reports whether the entry was deleted from a collection. Undelete skips such an entry, and
// its Folder is empty.
func (e *Retained) IsObject() bool { return isObjectPrefix(e.Message.Prefix) }

func isObjectPrefix(prefix []byte) bool { return len(prefix) > 0 && prefix[0] == CollectionMark[0] }

// A RetainedKind selects mail, objects or both from an account's retained entries.
type RetainedKind uint8

// The kinds of retained entries.
const (
	RetainedMail RetainedKind = iota
	RetainedObjects
	RetainedAll
)

func (k RetainedKind) includes(e *Retained) bool {
	return k == RetainedAll || e.IsObject() == (k == RetainedObjects)
}

// Collections returns an account's collections, sorted by name. Reader.Mailboxes leaves them out.
func Collections(r Reader, account covey.AccountID) ([]Mailbox, error) {
	if s, ok := r.(*shard); ok {
		return listCollections(s, account)
	}
	// Any other Reader lists them only for backups.
	changes, err := r.AccountChanges(account, nil, 1)
	return slices.DeleteFunc(changes.Mailboxes, func(mb Mailbox) bool { return mb.Use != Collection }), err
}

func listCollections(s *shard, account covey.AccountID) (list []Mailbox, err error) {
	err = s.readAccount(account, func() error {
		for _, mb := range s.m.t.mailboxes(account, "") {
			if mb.Use == Collection {
				list = append(list, mb.public())
			}
		}
		return nil
	})
	return list, err
}

func checkCollectionName(account covey.AccountID, name string) error {
	rest, marked := strings.CutPrefix(name, CollectionMark)
	if account == 0 || !marked || strings.Contains(rest, "/") {
		return covey.Errorf(covey.Invalid, "invalid collection %q of account %d", name, account)
	}
	_, err := CleanName(rest)
	return err
}

// importCollection creates the collection of an ImportMailbox if it is missing.
func importCollection(m *machine, c *ImportMailbox, r *Result) error {
	if err := checkCollectionName(c.Account, c.Name); err != nil {
		return err
	}
	m.advanceClock(c.Time)
	r.Mailbox = ensureCollection(m, c.Account, c.Name).public()
	return nil
}

func ensureCollection(m *machine, account covey.AccountID, name string) *mailbox {
	if mb := m.named(account, name); mb != nil {
		return mb
	}
	return m.createOne(account, name, Collection)
}
