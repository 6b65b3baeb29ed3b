package rejoin

import (
	"testing"

	"github.com/covey-mail/covey/directory"
)

func TestUnmergedMailRulesAreReported(t *testing.T) {
	for _, c := range []directory.Command{directory.SetMailRule{}, directory.RemoveMailRule{}} {
		if got := commandSubject(directory.Audited{Command: c}); got != "mail rules" {
			t.Errorf("%T has the subject %q", c, got)
		}
	}
}
