package account

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/textclean"
)

// An Import merges imported contacts into an address book in memory. It only adds missing details
// to existing contacts, so importing the same file twice changes nothing.
type Import struct {
	// Each call to Add increments one of these counts.
	Added, Updated, Unchanged int
	NoAddress, Invalid        int // skipped because they had no address, or only invalid ones

	BadAddress string // the first invalid address
	Shortened  string // the label of the first contact that had to be truncated

	list      []Contact
	byAddress map[string][]int // indexes into list, by lowercase address
	touched   map[int]bool     // indexes of the new and updated contacts
}

// NewImport returns an Import that merges into the existing contacts. It takes ownership of the slice.
func NewImport(existing []Contact) *Import {
	in := &Import{list: existing, byAddress: make(map[string][]int), touched: make(map[int]bool)}
	for i := range existing {
		in.index(i)
	}
	return in
}

// Add merges c into the address book. The contact needs an unused ID, but need not be sanitized,
// and each element of c.Addresses may list several addresses. Add returns ErrContactsFull if c is
// new and does not fit.
func (in *Import) Add(c Contact) error {
	lists := c.Addresses
	c.Addresses = nil
	for _, list := range lists {
		c.Addresses = append(c.Addresses, addrlist.Split(list)...)
	}
	in.trim(&c)
	switch {
	case len(lists) == 0:
		in.NoAddress++
		return nil
	case len(c.Addresses) == 0:
		in.Invalid++
		return nil
	}
	i := in.find(&c)
	switch {
	case i >= 0 && !in.merge(&in.list[i], &c):
		in.Unchanged++
		return nil
	case i >= 0:
		in.Updated++
	case len(in.list) >= MaxContacts:
		return ErrContactsFull
	default:
		i, in.list = len(in.list), append(in.list, c)
		in.Added++
	}
	in.touched[i] = true
	in.index(i)
	return nil
}

func (in *Import) index(i int) {
	for _, a := range in.list[i].Addresses {
		if a = strings.ToLower(a); !slices.Contains(in.byAddress[a], i) {
			in.byAddress[a] = append(in.byAddress[a], i)
		}
	}
}

// trim sanitizes c and notes any loss of data in BadAddress and Shortened.
func (in *Import) trim(c *Contact) {
	long := utf8.RuneCountInString(c.Name) > addrlist.MaxName || len(c.Phone) > maxPhones || len(c.Note) > maxContactNote
	all := c.Addresses
	in.BadAddress = cmp.Or(in.BadAddress, c.Sanitize())
	if len(c.Addresses) == maxContactAddresses {
		long = long || slices.ContainsFunc(all, func(a string) bool {
			return !slices.ContainsFunc(c.Addresses, func(kept string) bool { return strings.EqualFold(a, kept) })
		})
	}
	if long && len(c.Addresses) > 0 {
		in.Shortened = cmp.Or(in.Shortened, textclean.Line(c.Label(), 100))
	}
	// Copy the fields, which are substrings and would keep the long input lines in memory.
	c.Name, c.Phone, c.Note = strings.Clone(c.Name), strings.Clone(c.Phone), strings.Clone(c.Note)
}

// find returns the index of the contact that is the same person as c, or -1. Both an address and
// the name must match, since families and offices share addresses. Failing an exact match, it
// accepts a contact if either name is missing, or is just the other's first name.
func (in *Import) find(c *Contact) int {
	found, name := -1, c.nameWords()
	for _, a := range c.Addresses {
		for _, i := range in.byAddress[strings.ToLower(a)] {
			other := in.list[i].nameWords()
			if slices.Equal(slices.Sorted(slices.Values(name)), slices.Sorted(slices.Values(other))) { // "Lee, Ann" matches "Ann Lee"
				return i
			}
			if n := min(len(name), len(other)); found < 0 && (n == 0 || n == 1 && name[0] == other[0]) {
				found = i
			}
		}
	}
	return found
}

// nameWords returns the words of a contact's name in lowercase, or nil if the name is just an
// address.
func (c *Contact) nameWords() []string {
	if slices.ContainsFunc(c.Addresses, func(a string) bool { return strings.EqualFold(a, c.Name) }) {
		return nil
	}
	return strings.FieldsFunc(strings.ToLower(c.Name), func(r rune) bool { return unicode.IsSpace(r) || r == ',' || r == '.' })
}

// merge adds the details of one contact to another, and reports whether anything was added.
func (in *Import) merge(to, from *Contact) bool {
	before := string(to.encode())
	if len(from.nameWords()) > len(to.nameWords()) {
		to.Name = from.Name
	}
	to.Addresses = append(to.Addresses, from.Addresses...)
	for phone := range strings.SplitSeq(from.Phone, PhoneSeparator) {
		if phone != "" && !slices.Contains(strings.Split(to.Phone, PhoneSeparator), phone) {
			to.Phone = strings.TrimPrefix(to.Phone+PhoneSeparator+phone, PhoneSeparator)
		}
	}
	if !strings.Contains(to.Note, from.Note) {
		to.Note += "\n" + from.Note
	}
	in.trim(to)
	return string(to.encode()) != before
}

// Changed returns the new and updated contacts, to be stored with User.PutContacts.
func (in *Import) Changed() (list []Contact) {
	for i, c := range in.list {
		if in.touched[i] {
			list = append(list, c)
		}
	}
	return list
}
