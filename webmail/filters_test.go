package webmail

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// The page says where mail goes whose folder is not there any more under its name, be it that a mail program gave it another.
func TestFiltersWithoutTheirFolder(t *testing.T) {
	s := newSite(t)
	if err := s.account().Create(t.Context(), "Work", storage.NoUse); err != nil {
		t.Fatal(err)
	}
	set := rules.Set{
		{When: []rules.Condition{{Part: rules.Subject, Text: "job"}}, Folder: "Work"}, {When: []rules.Condition{{Part: rules.Subject, Text: "old"}}, Folder: "Archive"},
	}
	b, err := set.Encode()
	if err == nil {
		err = s.account().PutRecords(t.Context(), storage.RecordChange{Kind: storage.FilterRecord, Key: rules.FiltersKey, Value: b})
	}
	if err != nil {
		t.Fatal(err)
	}
	s.shows("/settings/filters", "-no longer exists")
	if err := s.account().Rename(t.Context(), "Work", "Jobs"); err != nil {
		t.Fatal(err)
	}
	if err := s.account().Delete(t.Context(), "Archive"); err != nil { // comes back with the next mail for it
		t.Fatal(err)
	}
	s.shows("/settings/filters", "The folder Work no longer exists, so matching mail stays in the Inbox.", `href="/settings/filters?edit=1">Choose another folder`, "-The folder Archive")
}

// Filters go on filling a folder that gets another name, or is below one that does; but not one that is
// thrown away.
func TestFiltersFollowTheirFolder(t *testing.T) {
	s := newSite(t)
	mail := s.cfg.Mailboxes.Account(s.alice.ID, s.alice.Shard, 0)
	var set rules.Set
	for _, name := range []string{"Work", "Work/Bills", "Workshop"} {
		if err := mail.Create(t.Context(), name, storage.NoUse); err != nil {
			t.Fatal(err)
		}
		set = append(set, rules.Rule{When: []rules.Condition{{Part: rules.Subject, Text: name}}, Folder: name})
	}
	b, err := set.Encode()
	if err == nil {
		err = mail.PutRecords(t.Context(), storage.RecordChange{Kind: storage.FilterRecord, Key: rules.FiltersKey, Value: b})
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ from, to, want string }{
		{"Work", "Jobs", "Jobs, Jobs/Bills, Workshop"},
		{"Work", "Jobs", "Jobs, Jobs/Bills, Workshop"}, // the request came twice
		{"Jobs/Bills", " Paper ", "Jobs, Paper, Workshop"},
		{"Workshop", "Trash/Workshop", "Jobs, Paper, Workshop"},
		{"Trash/Workshop", "Workshop", "Jobs, Paper, Workshop"},
	} {
		w := s.do("/folders", url.Values{"do": {"rename"}, "folder": {c.from}, "to": {c.to}, "next": {"/folders"}})
		if w.Code != http.StatusSeeOther {
			t.Fatalf("%s to %s: status %d, %s", c.from, c.to, w.Code, w.Body)
		}
		r, err := mail.Record(t.Context(), storage.FilterRecord, rules.FiltersKey)
		if err == nil {
			set, err = rules.Decode(r.Value)
		}
		if err != nil {
			t.Fatal(err)
		}
		var folders []string
		for _, rule := range set {
			folders = append(folders, rule.Folder)
		}
		if got := strings.Join(folders, ", "); got != c.want {
			t.Errorf("%s to %s: filters go to %s, want %s", c.from, c.to, got, c.want)
		}
	}
}
