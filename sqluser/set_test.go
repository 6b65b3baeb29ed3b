package sqluser

import (
	"context"
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

const unreachableSQL = "url = \"sqlite:/nonexistent/users.db\"\nschema = \"dovecot\"\n"

// Run is not called here, which is the same as if it were waiting for the previous source.
func TestSetReturnsWithTheSourceInUse(t *testing.T) {
	s := newStubSite(t, directory.LevelAdmin)
	for _, tt := range []struct{ settings, want string }{
		{ldapSettings, "LDAP"},
		{unreachableSQL, "SQL"},
		{"", "none"},
	} {
		if err := s.Set(t.Context(), tt.settings); err != nil {
			t.Fatal(err)
		}
		got := "none"
		if r := s.resolver.Load(); r != nil {
			got = r.kind
		}
		if got != tt.want {
			t.Errorf("the source in use is %s, want %s", got, tt.want)
		}
	}
}

func TestSetOpensNoSourceAfterRunHasReturned(t *testing.T) {
	s := newStubSite(t, directory.LevelAdmin)
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	s.Run(stopped, nil)
	if err := s.Set(t.Context(), unreachableSQL); err != nil {
		t.Fatal(err)
	}
	if s.resolver.Load() != nil {
		t.Error("a source is open, and nothing will close it")
	}
	if err := s.Ask(t.Context(), nobody()); !errors.Is(err, covey.Unavailable) {
		t.Errorf("Ask returned %v, want an Unavailable error", err)
	}
}
