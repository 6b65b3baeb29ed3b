package backup

import (
	"testing"

	"github.com/covey-mail/covey/internal/mailrule"
)

func TestMailRulesRaiseTheManifestVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2, 2)
	rules := []mailrule.Rule{{Name: "a"}}
	for i, step := range []struct {
		rules []mailrule.Rule
		want  byte
	}{{nil, 1}, {rules, 5}, {rules, 5}, {nil, 2}} { // every version above 2 implies collections
		f.rules = step.rules
		if got := must(f.repo.getManifest(f.ctx, runsPrefix+f.run().ID)).encode()[0]; got != step.want {
			t.Errorf("run %d: version %d, want %d", i, got, step.want)
		}
	}
	f.expectIntact()
}
