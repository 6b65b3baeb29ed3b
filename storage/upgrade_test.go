package storage

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage/seglog"
)

// ofVersion makes a database as a released program left it. In testdata, versions 3 and 9 are
// whole databases with the same mail, and versions 4 and 10 are what they add to those.
func ofVersion(t testing.TB, version string) Config {
	t.Helper()
	cfg := Config{Path: filepath.Join(t.TempDir(), "shard")}
	if err := os.WriteFile(cfg.Path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, v := range map[string][]string{"3": {"3"}, "4": {"3", "4"}, "9": {"9"}, "10": {"9", "10"}}[version] {
		sql, err := os.ReadFile(filepath.Join("testdata", "version-"+v+".sql"))
		if err != nil {
			t.Fatal(err)
		}
		run(t, cfg.Path, string(sql))
	}
	return cfg
}

// Older databases get the tables and columns that they lack, and their mail goes on as it
// was: changes from before are found, and it can be described.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3", "4", "9", "10"} {
		t.Run(version, func(t *testing.T) {
			cfg := ofVersion(t, version)
			s := open(t, cfg)
			changed := func(since covey.ModSeq, want ...covey.UID) {
				t.Helper()
				ch, err := s.Changes(1, 1, since)
				var got []covey.UID
				for _, m := range ch.Changed {
					got = append(got, m.UID)
				}
				if !slices.Equal(got, want) || err != nil {
					t.Errorf("changed after %d are %v, want %v; error %v", since, got, want, err)
				}
			}
			again := func() {
				t.Helper()
				for _, err := range s.Check(t.Context()) {
					t.Error(err)
				}
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				s = open(t, cfg)
			}
			mb, uids, unseen, err := s.View(1, 1)
			if d := cmp.Diff([]UIDRange{{1, 2}, {4, 4}}, uids); s.Applied() != 7 || mb.Messages != 3 || mb.Recent != mb.UIDNext || unseen != 2 || err != nil || d != "" {
				t.Errorf("applied %d, %+v, first unseen %d, error %v, UIDs (-want +got):\n%s", s.Applied(), mb, unseen, err, d)
			}
			again()
			changed(0, 1, 2, 4)
			changed(4, 1, 4)
			changed(7, 1)
			changed(8)
			flag := StoreFlags{Account: 1, Mailbox: 1, UIDs: []UIDRange{{2, 2}}, Op: AddFlags, Flags: covey.Flags{System: covey.Flagged}}
			s.Apply([]seglog.Command{deliver(8, 1), entry(9, flag)})
			if err := (inspector{s}).AddChecksums(t.Context()); err != nil {
				t.Fatal(err)
			}
			again()
			changed(4, 1, 2, 4, 5)
			changed(8, 2, 5)
			changed(9, 2)
			list, err := s.Undescribed(10)
			if !slices.Equal(list, []covey.BodyID{1, 2, 4, 8}) || err != nil {
				t.Fatalf("to describe are %v, error %v", list, err)
			}
			h := message.Heading{ID: 5}
			s.Apply([]seglog.Command{entry(10, Describe{Upto: 8, Bodies: []Described{{1, h.Encode()}, {2, h.Encode()}}})})
			again()
			if done, err := s.Described(); !done || err != nil {
				t.Errorf("described: %v, error %v", done, err)
			}
			all, err := s.Conversation(1, 1)
			if d := cmp.Diff([]Located{{1, 1}, {1, 2}, {2, 1}}, all); d != "" || err != nil {
				t.Errorf("conversation, error %v (-want +got):\n%s", err, d)
			}
		})
	}
}

// A database that says that it is older than its tables is refused, as is one from before
// the first release.
func TestWrongVersion(t *testing.T) {
	cfg := Config{Path: filepath.Join(t.TempDir(), "shard")}
	if err := open(t, cfg).Close(); err != nil {
		t.Fatal(err)
	}
	for set, want := range map[string]string{
		"PRAGMA user_version = 3": "table outgoing already exists",
		"PRAGMA user_version = 2": "schema version 2 is not supported: it predates the first release",
	} {
		run(t, cfg.Path, set)
		if s, err := Open(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: opened %v, %v; want an error with %q", set, s, err, want)
		}
	}
}
