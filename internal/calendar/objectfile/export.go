package objectfile

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/storage"
)

// Directory holds the collections in an export of an account. Without a leading dot or a cur directory,
// it is not a Maildir folder.
const Directory = "calendars-and-contacts"

// descriptionSuffix is added to the name of an exported file for that of its description.
const descriptionSuffix = ".covey.json"

// An Account has the calendars and contacts of one user.
type Account struct {
	Store *collection.Store

	// Records lists the account's records, which may have contacts that are not vCards yet.
	Records func(context.Context, func(storage.Record) error) error
}

// Exported is the result of an export.
type Exported struct {
	Files []ExportedFile `json:"files"`
	Omissions
}

// An ExportedFile is one collection of an export.
type ExportedFile struct {
	Label
	Path     string `json:"path"` // relative to the export
	Exported int    `json:"exported"`
}

type exporter struct {
	Exported
	root *os.Root
}

// Export writes the collections that were ever used to new files in Directory below root. What is
// corrupt is reported, and does not stop the rest. The caller syncs the files.
func Export(ctx context.Context, a Account, root *os.Root) (Exported, error) {
	x := exporter{root: root}
	for _, kind := range []collection.Kind{collection.Calendar, collection.AddressBook} {
		if err := x.settle(Directory, "", x.writeKind(ctx, a, kind)); err != nil {
			return x.Exported, fmt.Errorf("export calendars and contacts: %w", err)
		}
	}
	return x.Exported, nil
}

// settle records an error that concerns only some of the data, and returns any other.
func (x *exporter) settle(file, object string, err error) error {
	if errors.Is(err, covey.Corrupt) || errors.Is(err, covey.NotFound) || errors.Is(err, ical.ErrSyntax) {
		x.omit(file, object, err)
		return nil
	}
	return err
}

func (x *exporter) writeKind(ctx context.Context, a Account, kind collection.Kind) error {
	var records []storage.Record
	if kind == collection.AddressBook { // before the list, so that a contact that is being converted is in one of them
		var err error
		records, err = a.contactRecords(ctx)
		if err := x.settle(Directory, "", err); err != nil {
			return err
		}
	}
	list, err := a.Store.List(ctx, kind)
	if err != nil {
		return err
	}
	extra := x.unconverted(ctx, records, list)
	for _, c := range list {
		if c.Stored() || len(extra) > 0 {
			if err := x.writeFile(ctx, c, extra); err != nil {
				return err
			}
		}
		extra = nil // they belong to the default address book, which is first
	}
	return nil
}

// unconverted returns vCards for the records that no address book is known to have.
func (x *exporter) unconverted(ctx context.Context, records []storage.Record, books []*collection.Collection) (cards [][]byte) {
	for _, r := range records {
		converted := slices.ContainsFunc(books, func(c *collection.Collection) bool {
			_, err := c.LookupUID(ctx, r.Key)
			return err == nil
		})
		if converted {
			continue
		}
		if card, err := account.ContactCard(r); err != nil {
			x.omit(Directory, r.Key, err)
		} else {
			cards = append(cards, card)
		}
	}
	return cards
}

func (x *exporter) writeFile(ctx context.Context, c *collection.Collection, extra [][]byte) error {
	p, err := c.Properties(ctx)
	if err := x.settle(Directory, c.Name, err); err != nil {
		return err
	}
	result := ExportedFile{Label: labelOf(c.Key, p), Exported: len(extra)}
	f, name, err := x.create(result.Label)
	if err != nil {
		return err
	}
	defer f.Close()
	result.Path = name
	w := bufio.NewWriter(f)
	j := newJoiner(w, c.Kind, p)
	if _, err := c.Entries(ctx); err != nil { // one unreadable index must not prevent the export of the mail
		x.omit(name, "", err)
	} else if err := x.joinCounted(ctx, j, c, &result); err != nil {
		return err
	}
	for _, card := range extra {
		_ = j.Add(card) // Flush returns the error
	}
	x.Files = append(x.Files, result)
	text, _ := json.MarshalIndent(description{Name: c.Name, Properties: p}, "", "  ") // this type always encodes
	return cmp.Or(j.Close(), w.Flush(), f.Close(), x.root.WriteFile(name+descriptionSuffix, text, 0o600))
}

func (x *exporter) joinCounted(ctx context.Context, j joiner, c *collection.Collection, result *ExportedFile) error {
	return join(ctx, j, c, func(e *collection.Entry, err error) error {
		if err == nil {
			result.Exported++
		}
		return x.settle(result.Path, e.Name, err)
	})
}

// create creates the file for a collection. Titles need not be unique.
func (x *exporter) create(l Label) (*os.File, string, error) {
	if err := x.root.MkdirAll(Directory, 0o700); err != nil {
		return nil, "", err
	}
	title := l.Title
	for n := 2; ; n++ {
		name := path.Join(Directory, FileName(l.Key.Kind, title))
		f, err := x.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if !errors.Is(err, fs.ErrExist) {
			return f, name, err
		}
		title = fmt.Sprintf("%d %s", n, l.Title) // in front, because a long title is cut
	}
}
