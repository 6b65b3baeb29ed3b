package webmail

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/textclean"
)

const (
	maxFoundContacts = 50 // for one typed text

	// groupsHeader is the response header that tells the page's JavaScript to fetch the names of groups.
	groupsHeader = "Covey-Groups"
)

// selectOwn is like AddressBooks.Select, but finds nothing in a shared mailbox.
func (v contactsHandler) selectOwn(match func(*collection.Entry) bool, limit int) ([]account.ContactSummary, error) {
	if !v.session.Can().Own {
		return nil, nil
	}
	books, err := v.openBooks(0)
	if err != nil {
		return nil, err
	}
	list, _, err := books.Select(v.r.Context(), match, 0, limit)
	return list, err
}

// addContacts adds contacts to the map, keyed by lowercase address, as far as the list has space. It reports
// whether some were left out.
func (v contactsHandler) addContacts(found map[string]*suggestion) (more bool, _ error) {
	space := maxSuggestions - len(found)
	hasGroups := false
	list, err := v.selectOwn(func(e *collection.Entry) bool {
		hasGroups = hasGroups || e.Type == collection.Group || len(e.Person.Categories) > 0
		known := slices.ContainsFunc(e.Person.Addresses, func(a string) bool { return found[strings.ToLower(a)] != nil })
		space -= len(e.Person.Addresses)
		return known || space >= 0 && len(e.Person.Addresses) > 0
	}, maxSuggestions)
	if hasGroups {
		v.w.Header().Set(groupsHeader, "1")
	}
	for _, s := range suggestionsOf(list) {
		if known := found[strings.ToLower(s.address)]; known != nil {
			known.name = cmp.Or(s.name, known.name) // prefer the name in the contacts
		} else {
			found[strings.ToLower(s.address)] = s
		}
	}
	return space < 0, err
}

func suggestionsOf(contacts []account.ContactSummary) (list []*suggestion) {
	for _, c := range contacts {
		for _, address := range c.Addresses {
			list = append(list, &suggestion{name: c.Name, address: address})
		}
	}
	return list
}

// completeContacts returns the contacts in whose name or address a word starts with the typed text.
func (v contactsHandler) completeContacts(typed string) ([]*suggestion, error) {
	want := textclean.Fold(strings.TrimLeft(textclean.Line(typed, addrlist.MaxAddress), `"`))
	if want == "" {
		return nil, nil
	}
	matches := func(text string) bool { return startsWord(textclean.Fold(text), want) }
	list, err := v.selectOwn(func(e *collection.Entry) bool {
		return len(e.Person.Addresses) > 0 && matches(e.Person.Name) || slices.ContainsFunc(e.Person.Addresses, matches)
	}, maxFoundContacts)
	return suggestionsOf(list), err
}

func startsWord(text, prefix string) bool {
	for !strings.HasPrefix(text, prefix) {
		i := strings.IndexAny(text, " @._-")
		if i < 0 {
			return false
		}
		text = text[i+1:]
	}
	return true
}

// suggestGroups responds with the names of the user's groups.
func (v contactsHandler) suggestGroups() error {
	groups := make(groupNames)
	_, err := v.selectOwn(func(e *collection.Entry) bool {
		groups.add(e)
		return false
	}, 0)
	if err == nil {
		v.writeJSON(http.StatusOK, append([]string{}, groups.sorted()...))
	}
	return err
}

// groupRecipients returns the preferred address of each member of a group, formatted for a To field.
func (v contactsHandler) groupRecipients(name string) ([]string, error) {
	if !v.session.Can().Own {
		return nil, collection.ErrNoObject
	}
	books, err := v.openBooks(0)
	if err != nil {
		return nil, err
	}
	members, err := books.Members(v.r.Context(), name)
	if err != nil {
		return nil, err
	}
	var list []string
	seen := make(map[string]bool)
	for _, m := range members {
		if len(m.Addresses) > 0 && !seen[strings.ToLower(m.Addresses[0])] {
			seen[strings.ToLower(m.Addresses[0])] = true
			list = append(list, m.To())
		}
	}
	switch {
	case len(list) == 0:
		return nil, userError{Status: http.StatusNotFound, Text: v.lang.T("No one in this group has an email address.")}
	case len(list) > maxSuggestions:
		return nil, addrlist.ErrTooMany
	}
	return list, nil
}
