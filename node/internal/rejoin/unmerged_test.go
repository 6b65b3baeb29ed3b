package rejoin

import (
	"testing"

	"github.com/covey-mail/covey/directory"
)

// A cluster level can replace a command with another that has the same subject.
func TestNewerCommandsKeepTheirSubjects(t *testing.T) {
	for _, c := range []struct{ older, newer directory.Command }{
		{directory.SetAccount{}, directory.SetAccountAt{}},
		{directory.AddDomain{}, directory.AddDomainWithOptions{}},
	} {
		if want, got := commandSubject(c.older), commandSubject(c.newer); want == "" || got != want {
			t.Errorf("%T has the subject %q, want %q", c.newer, got, want)
		}
	}
}
