package webmail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/webmail/vcard"
)

// importContacts imports files of vCards or CSV. A contact that exists already gets what is new, so a
// file can be imported again. Nothing is stored unless all files can be read and all contacts fit.
func (v contactsHandler) importContacts() error {
	v.limitBody(v.s.cfg.MaxMessageBytes)
	parts, err := v.r.MultipartReader()
	if err != nil {
		return covey.Errorf(covey.Invalid, "address book: %w", err)
	}
	list, err := v.loadContacts()
	if err != nil {
		return err
	}
	in := newContactImport(list)
	for {
		part, err := parts.NextPart()
		if err == io.EOF { // a wrapped io.EOF means that the form was cut off
			break
		}
		if err == nil && (part.FormName() == "file" || part.FileName() != "") {
			err = in.read(part)
		}
		if err != nil {
			return importError(err)
		}
	}
	if in.cards == 0 {
		return importError(vcard.FormatError("The file has no contacts."))
	}
	// The import is finished even if the user closes the window now.
	ctx, cancel := context.WithTimeout(v.s.baseCtx, sendTimeout)
	defer cancel()
	changed := in.changed()
	stored, err := v.storeContacts(ctx, changed)
	if errors.Is(err, covey.Limit) {
		return userError{Status: http.StatusTooManyRequests, Text: fmt.Sprintf("The import stopped after %d of %s because your account has reached a limit (%s).",
			stored, contactCount(len(changed)), covey.BoundOf(err, "too many records"))}
	}
	if err != nil {
		return err
	}
	v.flash(notice{Text: in.String()})
	v.redirect("/contacts")
	return nil
}

// importError explains an error that occurred before anything was stored.
func importError(err error) error {
	const nothing = " Nothing was imported."
	var format vcard.FormatError
	switch {
	case errors.As(err, &format):
		return userError{Status: http.StatusBadRequest, Text: format.Error() + nothing}
	case errors.Is(err, errContactsFull):
		return userError{Status: http.StatusTooManyRequests, Text: covey.BoundOf(err, "") + nothing}
	}
	return bodyError(err)
}

// A contactImport merges cards into an address book.
type contactImport struct {
	list      []contact
	byAddress map[string][]int // indexes into list, by address in lower case
	touched   map[int]bool     // indexes into list

	// cards is the sum of the five counts after it.
	cards                                        int
	added, completed, known, noAddress, rejected int

	badAddress string // the first that is not valid
	shortened  string // the first contact that had more than is kept

	assumedCharset bool // see vcard.Report
}

func newContactImport(list []contact) *contactImport {
	in := &contactImport{list: list, byAddress: make(map[string][]int), touched: make(map[int]bool)}
	for i := range list {
		in.index(i)
	}
	return in
}

func (in *contactImport) index(i int) {
	for _, a := range in.list[i].Addresses {
		if a = strings.ToLower(a); !slices.Contains(in.byAddress[a], i) {
			in.byAddress[a] = append(in.byAddress[a], i)
		}
	}
}

// read adds the cards of a file.
func (in *contactImport) read(r io.Reader) error {
	report, err := vcard.Import(r, in.add)
	in.assumedCharset = in.assumedCharset || report.AssumedCharset
	return err
}

func (in *contactImport) add(card vcard.Card) error {
	in.cards++
	c := contact{ID: newID(), Name: card.Name, Phone: strings.Join(card.Phones, phoneSeparator), Note: card.Note}
	for _, a := range card.Addresses {
		c.Addresses = append(c.Addresses, addrlist.Split(a)...)
	}
	in.trim(&c)
	switch {
	case len(card.Addresses) == 0:
		in.noAddress++
		return nil
	case len(c.Addresses) == 0:
		in.rejected++
		return nil
	}
	i := in.find(&c)
	switch {
	case i >= 0 && !in.merge(&in.list[i], &c):
		in.known++
		return nil
	case i >= 0:
		in.completed++
	case len(in.list) >= maxContacts:
		return errContactsFull
	default:
		i, in.list = len(in.list), append(in.list, c)
		in.added++
	}
	in.touched[i] = true
	in.index(i)
	return nil
}

// trim is contact.trim, and notes what is lost by it.
func (in *contactImport) trim(c *contact) {
	long := utf8.RuneCountInString(c.Name) > addrlist.MaxName || len(c.Phone) > maxPhones || len(c.Note) > maxContactNote
	all := c.Addresses
	in.badAddress = cmp.Or(in.badAddress, c.sanitize())
	if len(c.Addresses) == maxContactAddresses {
		long = long || slices.ContainsFunc(all, func(a string) bool {
			return !slices.ContainsFunc(c.Addresses, func(kept string) bool { return strings.EqualFold(a, kept) })
		})
	}
	if long && len(c.Addresses) > 0 {
		in.shortened = cmp.Or(in.shortened, textclean.Line(c.Label(), 100))
	}
	// Do not let 1,000 short texts keep the long lines alive that they were cut from.
	c.Name, c.Phone, c.Note = strings.Clone(c.Name), strings.Clone(c.Phone), strings.Clone(c.Note)
}

// find returns the index of the contact that is the same person as c, or -1. A shared address is not
// enough, since families and offices have one: the names must agree too. A missing name, or a given
// name alone, agrees if no contact has the same name.
func (in *contactImport) find(c *contact) int {
	found, name := -1, c.nameWords()
	for _, a := range c.Addresses {
		for _, i := range in.byAddress[strings.ToLower(a)] {
			other := in.list[i].nameWords()
			if slices.Equal(slices.Sorted(slices.Values(name)), slices.Sorted(slices.Values(other))) { // "Lee, Ann" is "Ann Lee"
				return i
			}
			if n := min(len(name), len(other)); found < 0 && (n == 0 || n == 1 && name[0] == other[0]) {
				found = i
			}
		}
	}
	return found
}

// nameWords returns the words of a contact's name in lower case. An address is not a name.
func (c *contact) nameWords() []string {
	if slices.ContainsFunc(c.Addresses, func(a string) bool { return strings.EqualFold(a, c.Name) }) {
		return nil
	}
	return strings.FieldsFunc(strings.ToLower(c.Name), func(r rune) bool { return unicode.IsSpace(r) || r == ',' || r == '.' })
}

// merge adds to a contact what it lacks of another, and reports whether that changed it.
func (in *contactImport) merge(to, from *contact) bool {
	before := string(to.encode())
	if len(from.nameWords()) > len(to.nameWords()) {
		to.Name = from.Name
	}
	to.Addresses = append(to.Addresses, from.Addresses...)
	for phone := range strings.SplitSeq(from.Phone, phoneSeparator) {
		if phone != "" && !slices.Contains(strings.Split(to.Phone, phoneSeparator), phone) {
			to.Phone = strings.TrimPrefix(to.Phone+phoneSeparator+phone, phoneSeparator)
		}
	}
	if !strings.Contains(to.Note, from.Note) {
		to.Note += "\n" + from.Note
	}
	in.trim(to)
	return string(to.encode()) != before
}

func (in *contactImport) changed() (list []contact) {
	for i, c := range in.list {
		if in.touched[i] {
			list = append(list, c)
		}
	}
	return list
}

// String says what became of every card.
func (in *contactImport) String() string {
	text := contactCount(in.added) + " added"
	count := func(format string, n int) {
		if n > 0 {
			text += fmt.Sprintf(format, n)
		}
	}
	count(", %d completed", in.completed)
	count(", %d without an address left out", in.noAddress)
	count(", %d with an invalid address left out", in.rejected)
	text += "."
	count(" %d already in the address book.", in.known)
	if in.badAddress != "" {
		text += fmt.Sprintf(" Invalid addresses were skipped, such as “%s”.", in.badAddress)
	}
	if in.shortened != "" {
		text += fmt.Sprintf(" Contacts with too many addresses or too much text were shortened, such as “%s”.", in.shortened)
	}
	if in.assumedCharset {
		text += " The file is not in UTF-8, so it was read as Windows-1252. If names look wrong, delete those contacts, export the file as UTF-8 and import it again."
	}
	return text
}

func contactCount(n int) string {
	if n == 1 {
		return "1 contact"
	}
	return fmt.Sprintf("%d contacts", n)
}
