package webmail

import (
	"net/url"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// maxListField is the length of a header field up to which it is searched for a list or an author.
const maxListField = 2000

// isListAddress reports whether an address is the one for posting to the mailing list that a message came
// through (RFC 2369 section 3.4). Because of DMARC, lists put it in From: "Pat via Growers" <growers@…>.
func isListAddress(address string, header []byte) bool {
	value := rawheader.Get(header, "List-Post")
	if address == "" || len(value) > maxListField {
		return false
	}
	for _, link := range strings.FieldsFunc(strings.ToLower(value), func(c rune) bool { return strings.ContainsRune("<>, \t", c) }) {
		link, _, _ = strings.Cut(strings.TrimPrefix(link, "mailto:"), "?")
		if target, err := url.PathUnescape(link); err == nil && strings.EqualFold(target, address) {
			return true
		}
	}
	return false
}

// listAuthor returns the author of a message whose From has the list's address, or zero if the list has not
// kept the author's address. Google Groups puts it in X-Original-From, and other lists in Reply-To.
// Mailman uses Cc if replies go to the list, so there the name must match.
func listAuthor(from person, h *message.Envelope, header []byte) person {
	var original []message.Address
	if value := rawheader.Get(header, "X-Original-From"); value != "" && len(value) <= maxListField {
		if sum, err := message.Parse(strings.NewReader("From: " + value)); err == nil {
			original = sum.Header.From
		}
	}
	others := func(list []message.Address) []person {
		return slices.DeleteFunc(people(list), func(p person) bool { return p.Address == "" || strings.EqualFold(p.Address, from.Address) })
	}
	likely := others(slices.Concat(original, h.ReplyTo))
	name, _, _ := strings.Cut(from.Name, " via ")
	name = strings.Trim(name, `'"`)
	for _, p := range slices.Concat(likely, others(h.Cc)) {
		if strings.EqualFold(p.Name, name) {
			return p
		}
	}
	if len(likely) == 0 {
		return person{}
	}
	return likely[0]
}

// addContactURL returns the URL of the form that adds a person to the contacts, or "" if there is no address.
func addContactURL(p person) string {
	if p.Address == "" {
		return ""
	}
	if strings.HasPrefix(p.Address, p.Name) { // not a real display name
		p.Name = ""
	}
	return href("/contacts", "name", p.Name, "address", p.Address) + "#contact"
}

// reportedList returns the address of a mailing list that reporting the selection as spam marks as a
// sender of spam, or "". It checks the first pageRows messages. It only serves a notice, so errors are logged.
func (s *selection) reportedList() string {
	remaining := uint32(pageRows)
	for _, p := range s.parts {
		uids, _ := storage.Take(p.uids, remaining)
		remaining -= uidset.Count(uids)
		list, err := s.firstList(p.view, uids)
		if err != nil {
			s.v.s.log.Debug("cannot check reported messages for a mailing list", "account", s.v.account.Address.String(), "err", err)
		}
		if list != "" || remaining == 0 {
			return list
		}
	}
	return ""
}

// firstList returns the first From address among some messages that is that of a list.
func (s *selection) firstList(view *mailbox.View, uids []storage.UIDRange) (string, error) {
	ctx := s.v.r.Context()
	var genuine []covey.UID
	err := view.Messages(ctx, storage.Query{UIDs: uidset.Only(uids)}, func(m *storage.Message) error {
		if !junk.IsForged(inbound.ReadReport(m.Prefix)) { // the sender of a forgery is not marked
			genuine = append(genuine, m.UID)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	for _, uid := range genuine {
		o, err := s.v.openRaw(view.Mailbox().Name, uid)
		if err != nil {
			return "", err
		}
		header, err := o.header()
		o.view.Close()
		if err != nil {
			return "", err
		}
		if from := people(o.sum.Header.From); len(from) > 0 && isListAddress(from[0].Address, header) {
			return from[0].Address, nil
		}
	}
	return "", nil
}
