package account

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestIdentitiesAreThoseThatSendingAccepts(t *testing.T) {
	dir := directorytest.New(t)
	ann := directorytest.Add(t, dir, "ann@a.example", "")
	directorytest.Add(t, dir, "sales@b.example", "") // takes precedence over the domain alias
	addresses := []string{"ann@a.example", "ann@b.example"}
	for _, a := range []struct {
		name, target string
		options      directory.AliasOptions
	}{
		{"@b.example", "@a.example", 0},
		{"sales@a.example", "ann@a.example", 0}, {"info@a.example", "sales@a.example", 0},
		{"news@a.example", "ann@a.example", directory.List}, {"outer@a.example", "news@a.example", 0},
		{"board@a.example", "ann@a.example", directory.MembersOnly}, {"notices@a.example", "ann@a.example", directory.NamedSenders},
		{"all@a.example", "@a.example", 0},
	} {
		c := directory.EditAlias{Address: directorytest.Address(t, a.name), Set: a.options}
		c.Targets = append(c.Targets, directorytest.Address(t, a.target))
		if err := dir.EditAlias(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if local := c.Address.Local; local != "" {
			addresses = append(addresses, a.name, local+"@b.example")
		}
	}
	u := New(Config{Directory: dir, Logger: slog.New(slog.DiscardHandler)}, ann, nil)
	u.prefs = new(Preferences)
	offered := u.Identities("")
	for _, addr := range addresses {
		accepted, err := dir.MaySendAs(t.Context(), ann.ID, directorytest.Address(t, addr))
		if err != nil || accepted != slices.ContainsFunc(offered, func(from string) bool { return strings.Contains(from, addr) }) {
			t.Errorf("%s: accepted is %v, %v, but the choices are %q", addr, accepted, err, offered)
		}
	}
	if len(offered) != 5 {
		t.Errorf("the choices are %q", offered)
	}
}
