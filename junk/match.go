package junk

import (
	"bytes"
	"context"
	"slices"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/delivery/filter"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// Personal returns what an account's lists, history and settings say about a checked message. It is
// the function for filter.SorterConfig.Personal. A read can fail only if the shard has failed, and
// then the delivery fails too, so errors count as no match.
func (s *Service) Personal(r storage.Reader, id covey.AccountID, m *filter.Incoming) (p inbound.Personal) {
	l := lookup{s: s, r: r, id: id, m: m, from: m.Summary.Author()}
	if d := m.Decision; d.Reason != inbound.ReasonUpstream { // lists do not apply to trusted networks
		p.Block, p.Allow = l.lists(s.clusterLists())
		key := addressKey(l.from)
		switch {
		case p.Block.Reason != "":
		case l.isMarked(key):
			p.Block = inbound.Match{Reason: inbound.ReasonMarked, Detail: key}
		case p.Allow.Reason == "" && d.Authenticated:
			p.Allow = l.relationship(key)
		}
	}
	if m.Decision.For(p).Spam {
		if p.Exception = l.deliveryReport(s.cfg.Now()); p.Exception.Reason == "" {
			p.Exception = l.exception()
		}
		settings, _ := filingSettings(r, id)
		p.FilingOff = !settings.Files()
	}
	return p
}

// ClusterLists is like Personal, but uses only the operator's cluster-wide lists.
func (s *Service) ClusterLists(m *filter.Incoming) (p inbound.Personal) {
	if m.Decision.Reason != inbound.ReasonUpstream {
		l := lookup{m: m, from: m.Summary.Author()}
		p.Block, p.Allow = l.lists(s.clusterLists())
	}
	return p
}

// A lookup matches one message against one account's records.
type lookup struct {
	s    *Service
	r    storage.Reader // nil for the cluster-wide lists alone
	id   covey.AccountID
	m    *filter.Incoming
	from covey.Address
}

func (l *lookup) has(kind storage.RecordKind, key string) bool {
	_, err := l.r.Record(l.id, kind, key)
	return err == nil
}

// isMarked reports whether the user has reported mail from an address. If that mail was not
// authenticated, anyone may have sent it, so it says nothing about mail that is.
func (l *lookup) isMarked(key string) bool {
	r, err := l.r.Record(l.id, storage.MarkedRecord, key)
	return err == nil && !(l.m.Decision.Authenticated && string(r.Value) == markUnauthenticated)
}

// lists returns the first matching entries of the user's lists and then the operator's. Block lists
// also match the envelope sender. Allow lists do not, because only From is authenticated.
func (l *lookup) lists(cluster map[string]List) (block, allow inbound.Match) {
	entries := entriesFor(l.from)
	fromEntries := len(entries)
	for _, entry := range entriesFor(l.m.Sender) {
		if !slices.Contains(entries, entry) {
			entries = append(entries, entry)
		}
	}
	match := func(listOf func(string) List, blocked, allowed inbound.Reason) {
		for i, entry := range entries {
			switch list := listOf(entry); {
			case list == Block && block.Reason == "":
				block = inbound.Match{Reason: blocked, Detail: entry}
			case list == Allow && allow.Reason == "" && i < fromEntries:
				allow = inbound.Match{Reason: allowed, Detail: entry}
			}
		}
	}
	if l.r != nil {
		match(l.accountList(User), inbound.ReasonBlocked, inbound.ReasonAllowed)
		match(l.accountList(Operator), inbound.ReasonOperatorBlock, inbound.ReasonOperatorAllow)
	}
	match(func(entry string) List { return cluster[entry] }, inbound.ReasonOperatorBlock, inbound.ReasonOperatorAllow)
	return block, allow
}

// accountList returns a function that looks an entry up. Most accounts have no entries, which one
// query shows.
func (l *lookup) accountList(owner Owner) func(string) List {
	first, _ := l.r.Records(l.id, storage.RecordKind(owner), "", 1)
	return func(entry string) List {
		if len(first) == 0 {
			return Unlisted
		}
		r, _ := l.r.Record(l.id, storage.RecordKind(owner), entry)
		return List(r.Value)
	}
}

// maxParents is the number of a message's nearest ancestors that may be the user's own mail.
const maxParents = 4

// relationship returns the match for a correspondent or a reply. Contacts and the Sent folder take
// more than a lookup by key, so they are searched only if the result would otherwise be spam.
func (l *lookup) relationship(key string) inbound.Match {
	parents, spam := l.m.Heading.Parents, l.m.Decision.Spam
	parents = parents[max(0, len(parents)-maxParents):]
	switch {
	case l.has(storage.CorrespondentRecord, key), spam && (l.isContact(key) || l.isInAddressBook(key)):
		return inbound.Match{Reason: inbound.ReasonCorrespondent, Detail: key}
	case slices.ContainsFunc(parents, l.wasSubmitted), spam && slices.ContainsFunc(parents, l.isInSent):
		return inbound.Match{Reason: inbound.ReasonReply}
	}
	return inbound.Match{}
}

// isInAddressBook uses the cached indexes of the local replica, so it waits for no other node, and
// its cost does not depend on the number of contacts.
func (l *lookup) isInAddressBook(key string) bool {
	ctx, cfg := context.Background(), &l.s.cfg
	a, err := cfg.Directory.ByID(ctx, l.id)
	if err != nil || key == "" {
		return false
	}
	typed := l.from // people write international domains in Unicode
	typed.Domain, _ = idna.Lookup.ToUnicode(typed.Domain)
	store := cfg.Collections.Open(mailbox.Objects{Account: cfg.Mailboxes.Account(a.ID, a.Shard, 0), Stale: true})
	books, _ := store.List(ctx, collection.AddressBook)
	for _, book := range books {
		for _, address := range []string{key, typed.String()} {
			if found, _ := book.HasAddress(ctx, address); found {
				return true
			}
		}
	}
	return false
}

// isContact searches the contacts that have not been converted to vCards.
func (l *lookup) isContact(key string) bool {
	const page = 100 // the shard is locked while a page is read
	for after := ""; key != ""; {
		list, _ := l.r.Records(l.id, storage.PersonRecord, after, page)
		for _, r := range list {
			for _, text := range account.ContactAddresses(r) {
				if a, err := covey.ParseAddress(text); err == nil && addressKey(a) == key {
					return true
				}
			}
		}
		if len(list) < page {
			break
		}
		after = list[page-1].Key
	}
	return false
}

func (l *lookup) wasSubmitted(id message.Key) bool {
	_, _, ok := l.submission(id)
	return ok
}

// submission returns the record of a message that the user submitted, and its recipients' hashes.
func (l *lookup) submission(id message.Key) (r storage.Record, hashes []byte, ok bool) {
	key, value := sentRecord(id)
	r, _ = l.r.Record(l.id, storage.SentIDRecord, key)
	hashes, ok = bytes.CutPrefix(r.Value, value)
	return r, hashes, ok
}

// isInSent covers mail that is older than its record, was imported, or was sent through another
// server.
func (l *lookup) isInSent(id message.Key) bool {
	at, err := l.r.Filed(l.id, id)
	if err != nil || at.Mailbox == 0 {
		return false
	}
	boxes, _ := l.r.Mailboxes(l.id)
	return slices.ContainsFunc(boxes, func(b storage.Mailbox) bool { return b.ID == at.Mailbox && mailbox.LikelyUse(&b) == storage.Sent })
}
