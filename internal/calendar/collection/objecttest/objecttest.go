// Package objecttest fills and checks an account's calendars and address books in tests.
//
// An object is written as "collection/uid=title". The collection "contacts" is the default address
// book, and all others are calendars.
package objecttest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/calendar/collection"
)

const (
	cardFormat  = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:%s\r\nFN:%s\r\nEND:VCARD\r\n"
	eventFormat = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:%s\r\n" +
		"DTSTAMP:20260101T000000Z\r\nDTSTART:20260102T100000Z\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
)

var fields = regexp.MustCompile(`UID:(.*)\r\n\w+:(.*)\r\n`)

// An Account is a store whose own methods end the test after an error.
type Account struct {
	*collection.Store
	t testing.TB
}

// Open returns the Account behind a backend.
func Open(t testing.TB, b collection.Backend) Account { return Account{collection.Open(b), t} }

// Key returns the key for the name of a collection.
func Key(name string) collection.Key {
	if name == "contacts" {
		return collection.Key{Kind: collection.AddressBook, Name: collection.DefaultName}
	}
	return collection.Key{Kind: collection.Calendar, Name: name}
}

func (a Account) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// Set stores objects under their UIDs. It creates a missing calendar, with its name as the title.
func (a Account) Set(objects ...string) {
	a.t.Helper()
	for _, text := range objects {
		name, rest, _ := strings.Cut(text, "/")
		uid, title, _ := strings.Cut(rest, "=")
		key := Key(name)
		if err := a.Create(a.t.Context(), key, collection.Properties{Title: name}); !errors.Is(err, collection.ErrExists) {
			a.check(err)
		}
		format := eventFormat
		if key.Kind == collection.AddressBook {
			format = cardFormat
		}
		_, err := a.Put(a.t.Context(), collection.Put{Key: key, Name: uid, Data: fmt.Appendf(nil, format, uid, title)})
		a.check(err)
	}
}

// Remove deletes each "collection/uid" or "collection".
func (a Account) Remove(paths ...string) {
	a.t.Helper()
	for _, path := range paths {
		if name, uid, ok := strings.Cut(path, "/"); ok {
			a.check(a.Delete(a.t.Context(), Key(name), uid, nil))
		} else {
			a.check(a.Drop(a.t.Context(), Key(name), ""))
		}
	}
}

// Expect checks all objects, in any order. Collections go by their titles, so it checks those too.
func (a Account) Expect(want ...string) {
	a.t.Helper()
	list, err := a.Stored(a.t.Context())
	a.check(err)
	var got []string
	for _, c := range list {
		title := a.title(c)
		entries, err := c.Entries(a.t.Context())
		a.check(err)
		if len(entries) != c.Len() {
			a.t.Errorf("%s has %d objects, but counts %d", title, len(entries), c.Len())
		}
		for _, e := range entries {
			o, err := c.Read(a.t.Context(), e)
			a.check(err)
			match := fields.FindSubmatch(o.Data)
			got = append(got, fmt.Sprintf("%s/%s=%s", title, match[1], match[2]))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		a.t.Errorf("got the objects %q, want %q", got, want)
	}
}

func (a Account) title(c *collection.Collection) string {
	a.t.Helper()
	p, err := c.Properties(a.t.Context())
	a.check(err)
	switch {
	case p.Title != "":
		return p.Title
	case c.Kind == collection.AddressBook:
		return "contacts"
	}
	return collection.DefaultName
}
