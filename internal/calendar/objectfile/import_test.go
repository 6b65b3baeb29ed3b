package objectfile

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func newStore(t *testing.T, quota int64) *collection.Store {
	return collection.Open(mailbox.Objects{Account: mailboxtest.New(t, 1).Service.Account(1, 1, quota)})
}

func event(uid, title string) string {
	return "BEGIN:VEVENT\nUID:" + uid + "\nDTSTAMP:20260101T000000Z\nDTSTART:20270301T100000Z\nSUMMARY:" + title + "\nEND:VEVENT\n"
}

func calendar(parts ...string) string {
	return "BEGIN:VCALENDAR\nVERSION:2.0\n" + strings.Join(parts, "") + "END:VCALENDAR\n"
}

func card(uid, name string) string {
	return "BEGIN:VCARD\nVERSION:3.0\nUID:" + uid + "\nFN:" + name + "\nEND:VCARD"
}

func zipOf(t testing.TB, files map[string]string) string {
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		w, err := archive.CreateHeader(&zip.FileHeader{Name: name})
		must(t, err)
		fmt.Fprint(w, files[name])
	}
	must(t, archive.Close())
	return b.String()
}

func treeOf(t *testing.T, files map[string]string) string {
	dir := filepath.Join(t.TempDir(), "top")
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// summary has "TITLE IMPORTED/REPLACED/PRESENT" for each collection, and "-FILE OBJECT" for each problem.
func summary(r Report, err error) string {
	var list []string
	for _, c := range r.Collections {
		list = append(list, fmt.Sprintf("%s %d/%d/%d", c.Title, c.Imported, c.Replaced, c.Present))
	}
	for _, p := range r.Problems {
		list = append(list, strings.TrimSpace("-"+p.File+" "+p.Object))
	}
	if err != nil {
		list = append(list, covey.BoundOf(err, err.Error()))
	}
	return strings.Join(list, ", ")
}

type storedCollection struct {
	collection.Properties
	Objects map[digest]bool
}

func contents(t *testing.T, store *collection.Store) map[collection.Key]storedCollection {
	all := map[collection.Key]storedCollection{}
	for kind := range formats {
		list, err := store.List(t.Context(), kind)
		must(t, err)
		for _, c := range list {
			p, err := c.Properties(t.Context())
			must(t, err)
			all[c.Key] = storedCollection{p, map[digest]bool{}}
			entries, err := c.Entries(t.Context())
			must(t, err)
			for _, e := range entries {
				o, err := c.Read(t.Context(), e)
				must(t, err)
				all[c.Key].Objects[fingerprint(kind, o.Data)] = true
			}
		}
	}
	return all
}

func TestImportAccountsForEverything(t *testing.T) {
	one := calendar(event("1", "One"))
	longNames := map[string]string{}
	for i := range 40 {
		longNames[fmt.Sprint(i, strings.Repeat("x", 60_000))] = ""
	}
	for name, tt := range map[string]struct {
		data string
		o    Options
		want string
	}{
		"unnamed":         {data: "\ufeff" + one, want: "Calendar 1/0/0"},
		"named":           {data: calendar("X-WR-CALNAME:Work\n", event("1", "One")), want: "Work 1/0/0"},
		"UTF-16":          {data: "\xff\xfe" + strings.Join(strings.Split(one, ""), "\x00") + "\x00", want: "Calendar 1/0/0"},
		"invalid event":   {data: calendar("BEGIN:VEVENT\nSUMMARY:Bad\nEND:VEVENT\n", event("1", "One")), want: "Calendar 1/0/0, -f:3 Bad"},
		"cut-off card":    {data: card("1", "Al") + "\nBEGIN:VCARD\nFN:Bo\n", want: "Contacts 2/0/0, -f Bo"},
		"new collection":  {data: card("1", "Al"), o: Options{Title: "Club"}, want: "Club 1/0/0"},
		"wrong kind":      {data: one, o: Options{Into: collection.Key{Kind: collection.AddressBook, Name: "default"}}, want: "-f"},
		"deleted target":  {data: one, o: Options{Into: collection.Key{Kind: collection.Calendar, Name: "x"}}, want: "No such calendar or address book"},
		"other file":      {data: "hello", want: "No iCalendar or vCard data was found"},
		"no memory":       {data: one, o: Options{Reserve: func(int64) error { return errors.New("busy") }}, want: "busy"},
		"zip":             {data: zipOf(t, map[string]string{`a\b.ics`: one, "../c.vcf": card("1", "Al"), "__MACOSX/._b.ics": "x", "d.ics": "x"}), want: "Contacts 1/0/0, Calendar 1/0/0, -f/d.ics"},
		"two versions":    {data: zipOf(t, map[string]string{"a": one, "b": one, "c": calendar(event("1", "Two"))}), o: Options{Replace: true}, want: "Calendar 1/0/1, -f/c Two"},
		"nested zip":      {data: zipOf(t, map[string]string{"z": zipOf(t, map[string]string{"a": one})}), want: "-f/z"},
		"cut-off zip":     {data: zipOf(t, map[string]string{"a": one})[:100], want: "-f"},
		"large zip index": {data: zipOf(t, longNames), want: "-f"},
	} {
		t.Run(name, func(t *testing.T) {
			store := newStore(t, 0)
			dry := tt.o
			dry.DryRun = true
			equal(t, summary(ImportData(t.Context(), store, "f", []byte(tt.data), dry)), tt.want)
			equal(t, contents(t, store), contents(t, newStore(t, 0)))
			equal(t, summary(ImportData(t.Context(), store, "f", []byte(tt.data), tt.o)), tt.want)
		})
	}
}

func TestZipEntryBeyondLimitIsNotUnpacked(t *testing.T) {
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	_, err := archive.CreateRaw(&zip.FileHeader{Name: "a.ics", UncompressedSize64: maxFileSize + 1})
	must(t, errors.Join(err, archive.Close()))
	r, err := ImportData(t.Context(), newStore(t, 0), "f", b.Bytes(), Options{})
	must(t, err)
	equal(t, r.Problems, []Problem{{File: "f/a.ics", Reason: "The file is too large"}})
}

func TestRepeatedImport(t *testing.T) {
	store := newStore(t, 2000)
	load := func(o Options, events ...string) (Report, error) {
		return ImportData(t.Context(), store, "f", []byte(calendar("X-WR-CALNAME:Work\n", strings.Join(events, ""))), o)
	}
	equal(t, summary(load(Options{}, event("1", "One"))), "Work 1/0/0")
	equal(t, summary(load(Options{}, strings.Replace(event("1", "One"), "2026", "2027", 1))), "Work 0/0/1")
	equal(t, summary(load(Options{}, event("1", "Edited"))), "Work 0/0/0, -f Edited")
	equal(t, summary(load(Options{Replace: true, DryRun: true}, event("1", "Edited"))), "Work 0/1/0")
	equal(t, summary(load(Options{Replace: true}, event("1", "Edited"))), "Work 0/1/0")
	r, err := load(Options{}, event("1", "Edited"), event("2", "Two"), event("3", strings.Repeat("x", 2000)))
	equal(t, summary(r, nil), "Work 1/0/1")
	equal(t, covey.KindOf(err), covey.OverQuota)
}

var radicaleUser = map[string]string{
	"work/.Radicale.props": `{"tag": "VCALENDAR", "D:displayname": "../Work", "ICAL:calendar-color": "#ff0000ff",
		"C:calendar-description": "Mine", "C:supported-calendar-component-set": "VTODO,VJOURNAL"}`,
	"work/my event":                      calendar(event("1", "One")),
	"work/invitation.ics":                calendar("METHOD:REQUEST\n", event("2", "Two")),
	"work/old.ics~":                      calendar(event("3", "Backup")),
	"work/.Radicale.cache/item/my event": calendar(event("4", "Cache")),
	"twin/.Radicale.props":               `{"tag": "VCALENDAR", "D:displayname": "../Work"}`,
	"empty/.Radicale.props":              `{"tag": "VADDRESSBOOK"}`,
	"default/.Radicale.props":            `{"tag": "VADDRESSBOOK", "D:displayname": "People"}`,
	"default/a.vcf":                      card("a", "Al"),
	"default/b.vcf":                      card("b", "Bo"),
}

func TestRadicale(t *testing.T) {
	store, dir := newStore(t, 0), treeOf(t, radicaleUser)
	must(t, os.Symlink(treeOf(t, radicaleUser), filepath.Join(dir, "shared")))
	equal(t, summary(ImportPath(t.Context(), store, dir, Options{})), "People 2/0/0, empty 0/0/0, ../Work 0/0/0, ../Work 2/0/0, -top/shared")
	equal(t, summary(ImportPath(t.Context(), store, dir+"/work/", Options{})), "../Work 0/0/2")
	work := collection.Key{Kind: collection.Calendar, Name: "work"}
	equal(t, contents(t, store)[work].Properties, collection.Properties{
		Title: "../Work", Color: "#ff0000ff", Description: "Mine", Components: []string{"VTODO", "VJOURNAL", "VEVENT"}, Other: map[string]string{},
	})
	o, err := store.Get(t.Context(), work, "my event")
	must(t, err)
	equal(t, string(o.Data), radicaleUser["work/my event"])
	_, err = store.Get(t.Context(), work, "invitation.ics")
	must(t, err)

	root := treeOf(t, map[string]string{"al/c/.Radicale.props": `{"tag": "VCALENDAR"}`, "bo/c/.Radicale.props": `{"tag": "VCALENDAR"}`})
	equal(t, summary(ImportPath(t.Context(), store, root, Options{})), covey.BoundOf(errSeveralUsers, ""))
}

func FuzzImport(f *testing.F) {
	f.Add([]byte(zipOf(f, radicaleUser)), "")
	f.Add([]byte(card("1", "Al")), `{"Name": "x", "tag": "VADDRESSBOOK"}`)
	f.Add([]byte(calendar(event("1", "One"))), `{"Name": "..", "tag": "VCALENDAR"}`)
	f.Fuzz(func(t *testing.T, data []byte, props string) {
		packed := zipOf(t, map[string]string{"c/" + radicaleProps: props, "c/x": string(data), "y": string(data), "y" + descriptionSuffix: props})
		for _, data := range [][]byte{data, []byte(packed)} {
			store := newStore(t, 0)
			r, _ := ImportData(t.Context(), store, "f", data, Options{})
			first := contents(t, store)
			for _, c := range r.Collections {
				equal(t, len(first[c.Key].Objects), c.Imported)
			}
			_, _ = ImportData(t.Context(), store, "f", data, Options{})
			equal(t, contents(t, store), first)
		}
	})
}
