package naming

import (
	"testing"

	"github.com/covey-mail/covey"
)

func FuzzSplitListed(f *testing.F) {
	for _, s := range []string{"", "ann", "a b", `"a"`, `a\`, "a@b", `"a\`, ".é"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, local string) {
		SplitListed(local)
		listed := Alias(covey.Address{Local: local, Domain: "example.org"})
		if got, domain := SplitListed(listed); got != local || domain != "example.org" {
			t.Errorf("%s is split into %q and %q", listed, got, domain)
		}
	})
}
