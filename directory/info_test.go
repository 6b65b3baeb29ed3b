package directory_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestInfo(t *testing.T) {
	s, ctx := directorytest.New(t), t.Context()
	alice := directorytest.Add(t, s, "alice@example.org", "")
	set := func(fields ...directory.Field) error {
		return s.SetInfo(ctx, address(t, "Alice@example.org"), fields...)
	}
	var many []directory.Field
	for i := range directory.MaxFields {
		many = append(many, directory.Field{Key: fmt.Sprint(i), Value: "x"})
	}
	long := strings.Repeat("x", directory.MaxFieldText+1)
	checkSteps(t, []step{
		{"set", set(directory.Field{"name", "Alice Övik"}, directory.Field{"phone", "+358 1"}, directory.Field{"room", "7"}), nil, ""},
		{"change and remove", set(directory.Field{"phone", "+358 2"}, directory.Field{"room", ""}, directory.Field{"address", ""}), nil, ""},
		{"two lines", set(directory.Field{"address", "Street 1\nTown"}), covey.Invalid, "field address: the value must be a single line of at most 1000 bytes of printable text"},
		{"no UTF-8", set(directory.Field{"address", "\xff"}), covey.Invalid, "printable"},
		{"long", set(directory.Field{"address", long}), covey.Invalid, "1000 bytes"},
		{"no name", set(directory.Field{"", "x"}), covey.Invalid, "1 to 64 bytes"},
		{"long name", set(directory.Field{long[:65], "x"}), covey.Invalid, "1 to 64 bytes"},
		{"too many", set(many...), covey.Limit, "would have 34 fields, but the limit is 32"},
		{"far too many", set(append(many, many...)...), covey.Limit, "too many fields: 64"},
		{"as many as there can be", set(many[2:]...), nil, ""},
		{"none of them", set(cleared(many)...), nil, ""},
		{"nobody", s.SetInfo(ctx, address(t, "nobody@example.org")), covey.NotFound, "unknown account nobody@example.org"},
	})
	want := []directory.Field{{"name", "Alice Övik"}, {"phone", "+358 2"}}
	if got, err := s.Info(alice.ID); err != nil || !cmp.Equal(want, got) {
		t.Errorf("Info = %v, %v; want %v", got, err, want)
	}
	if _, err := s.RemoveAccount(ctx, alice.Address); err != nil {
		t.Fatal(err)
	}
	again := directorytest.Add(t, s, "alice@example.org", "")
	for _, id := range []covey.AccountID{alice.ID, again.ID} {
		if got, err := s.Info(id); err != nil || len(got) > 0 {
			t.Errorf("Info(%d) after the account was removed = %v, %v", id, got, err)
		}
	}
}

func cleared(fields []directory.Field) (list []directory.Field) {
	for _, f := range fields {
		list = append(list, directory.Field{Key: f.Key})
	}
	return list
}

func TestEndLogons(t *testing.T) {
	s, ctx := directorytest.New(t), t.Context()
	alice := directorytest.Add(t, s, "alice@example.org", cheap)
	before, err := s.Credentials(ctx, alice.Address)
	if err != nil {
		t.Fatal(err)
	}
	var ended []directory.Ending
	s.WatchEndings(func(e directory.Ending) { ended = append(ended, e) })
	checkSteps(t, []step{
		{"alice", s.EndLogons(ctx, address(t, "Alice@example.org")), nil, ""},
		{"nobody", s.EndLogons(ctx, address(t, "nobody@example.org")), covey.NotFound, "unknown account nobody@example.org"},
	})
	after, err := s.Credentials(ctx, alice.Address)
	if err != nil || after.Hash != before.Hash || after.Disabled {
		t.Errorf("afterwards %+v, %v", after, err)
	}
	if len(ended) != 1 || ended[0].Account != alice.ID || before.AsOf >= ended[0].Before || after.AsOf < ended[0].Before {
		t.Errorf("log-ins ended: %+v; one from before has %d, one from afterwards %d", ended, before.AsOf, after.AsOf)
	}
}

// While a member has the program of the last release, nothing is proposed that it would stop at.
func TestOlderProgramInTheCluster(t *testing.T) {
	state, s := openAt(t, t.TempDir()+"/directory.db")
	defer state.Close()
	ctx := t.Context()
	older := infoOf(1)
	older.Level = directory.LevelOutside - 1
	first := &directory.AddNode{ID: 1, Key: keyOf(1), NodeInfo: older}
	if err := s.Found(ctx, directory.Found{Cluster: covey.ClusterID{1}, Shards: 1, First: first}); err != nil {
		t.Fatal(err)
	}
	join(t, s, 2)
	alice := directorytest.Add(t, s, "alice@example.org", "").Address
	changes := func() error {
		_, account := s.Sync(ctx, directory.External{Address: address(t, "bob@example.org")})
		_, alias := s.Sync(ctx, directory.External{Address: address(t, "info@example.org"), Targets: []covey.Address{alice}})
		for _, err := range []error{account, alias, s.SetInfo(ctx, alice, directory.Field{"name", "Alice"}), s.EndLogons(ctx, alice)} {
			if err == nil != (s.Level() >= directory.LevelOutside) {
				t.Errorf("level %d: %v", s.Level(), err)
			}
			if err != nil && (!errors.Is(err, covey.Unavailable) || !strings.Contains(err.Error(), "some nodes run an older version")) {
				t.Error(err)
			}
		}
		return s.RaiseLevel(ctx)
	}
	applied := s.Applied()
	if err := changes(); err != nil || s.Level() != older.Level || s.Applied() != applied {
		t.Errorf("level %d, %d commands, %v", s.Level(), s.Applied()-applied, err)
	}
	if err := errors.Join(s.UpdateNode(ctx, 1, infoOf(1)), s.RaiseLevel(ctx), changes()); err != nil {
		t.Error(err)
	}
}

func TestNameCharacters(t *testing.T) {
	t.Parallel()
	s := directorytest.New(t)
	for i, c := range []struct{ name, rejected string }{
		{"山田\u3000太郎", ""},
		{"علی\u200cرضا", ""},
		{"ශ්\u200dරී", ""},
		{"Jo\u00a0Doe", ""},
		{"Jo\tDoe", "U+0009"},
		{"Jo\u2028Doe", "U+2028"},
		{"Jo\u202eDoe", "U+202E"},
		{"Jo\u200bDoe", "U+200B"},
	} {
		a := directorytest.Add(t, s, fmt.Sprintf("user%d@example.org", i), "")
		field := directory.Field{Key: directory.InfoName, Value: c.name}
		_, imported := s.SetNames(t.Context(), []directory.Name{{Address: a.Address, Name: c.name}})
		for _, err := range []error{imported, directory.CheckName(c.name), s.SetInfo(t.Context(), a.Address, field)} {
			if (err == nil) != (c.rejected == "") || !strings.Contains(fmt.Sprint(err), c.rejected) {
				t.Errorf("%q: got %v, want rejected character %q", c.name, err, c.rejected)
			}
		}
		var want []directory.Field
		if c.rejected == "" {
			want = append(want, field)
		}
		if got, err := s.Info(a.ID); err != nil || !cmp.Equal(got, want) {
			t.Errorf("Info = %q, %v; want %q", got, err, want)
		}
	}
}
