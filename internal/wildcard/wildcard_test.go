package wildcard

import (
	"testing"

	"github.com/covey-mail/covey"
)

func TestPercentIsAWildcardUnlessItEncodesACharacter(t *testing.T) {
	for local, want := range map[string]bool{
		"shop%":     true,
		"%admin":    true,
		"shop%de":   true,
		"a%2Fb":     false,
		"j%C3%B6rg": false,
		"jörg":      false,
	} {
		if got := LooksLikePattern(covey.Address{Local: local, Domain: "example.org"}); got != want {
			t.Errorf("%s: got %t, want %t", local, got, want)
		}
	}
}
