package objectfile

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/covey-mail/covey/storage"
)

func exportTo(t *testing.T, a Account) (string, Exported) {
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer root.Close()
	result, err := Export(t.Context(), a, root)
	must(t, err)
	return root.Name(), result
}

func noRecords(context.Context, func(storage.Record) error) error { return nil }

func TestExportCanBeImported(t *testing.T) {
	from, to := newStore(t, 0), newStore(t, 0)
	dir, _ := exportTo(t, Account{from, noRecords})
	must(t, os.Remove(dir)) // an unused account leaves it empty

	_, err := ImportPath(t.Context(), from, treeOf(t, radicaleUser), Options{})
	must(t, err)
	dir, result := exportTo(t, Account{from, noRecords})
	files := map[string]int{}
	for _, f := range result.Files {
		files[f.Path[len(Directory)+1:]] = f.Exported
	}
	equal(t, files, map[string]int{"_Work.ics": 0, "2 .._Work.ics": 2, "People.vcf": 2, "empty.vcf": 0})
	equal(t, summary(ImportPath(t.Context(), to, dir, Options{})), "../Work 2/0/0, People 2/0/0, ../Work 0/0/0, empty 0/0/0")
	equal(t, contents(t, to), contents(t, from))
	equal(t, summary(ImportPath(t.Context(), from, dir, Options{})), "../Work 0/0/2, People 0/0/2, ../Work 0/0/0, empty 0/0/0")
}

func TestExportIncludesUnconvertedContacts(t *testing.T) {
	store := newStore(t, 0)
	_, err := ImportData(t.Context(), store, "f", []byte(card("converted", "Al")), Options{Title: "Moved"})
	must(t, err)
	value := []byte("\x01\x02Bo\x01\x03b@c\x00\x00")
	dir, result := exportTo(t, Account{store, func(_ context.Context, fn func(storage.Record) error) error {
		return errors.Join(
			fn(storage.Record{Kind: storage.PersonRecord, Key: "converted", Value: value}),
			fn(storage.Record{Kind: storage.PersonRecord, Key: "old", Value: value}),
			fn(storage.Record{Kind: storage.PersonRecord, Key: "corrupt"}),
			fn(storage.Record{Kind: storage.FilterRecord, Key: "other", Value: value}),
		)
	}})
	equal(t, result.Failed, 1)
	equal(t, summary(ImportPath(t.Context(), newStore(t, 0), dir, Options{})), "Contacts 1/0/0, Moved 1/0/0")
}
