package directory_test

import (
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestAccountsByID(t *testing.T) {
	ctx := t.Context()
	dir := directorytest.New(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	domains := []string{"a.example", "b.example"}
	for _, domain := range domains {
		must(dir.AddDomain(ctx, domain))
	}
	for i, local := range []string{"e", "d", "removed", "b", "a"} {
		a, err := dir.AddAccount(ctx, covey.Address{Local: local, Domain: domains[i%2]}, "", 0)
		must(err)
		if local == "removed" {
			_, err = dir.RetainAccount(ctx, a.Address)
			must(err)
		}
	}
	for domain, want := range map[string][]string{
		"":          {"e@a.example", "d@b.example", "removed@a.example", "b@b.example", "a@a.example"},
		"a.example": {"e@a.example", "removed@a.example", "a@a.example"},
		"b.example": {"d@b.example", "b@b.example"},
		"c.example": nil,
	} {
		var got []string
		for after := covey.AccountID(0); ; {
			page, err := directory.AccountsByID{Directory: dir}.Page(domain, after, 2)
			must(err)
			for _, a := range page {
				if a.Removed.IsZero() == (a.Address.Local == "removed") {
					t.Errorf("got %+v", a)
				}
				got = append(got, a.Address.String())
				after = a.ID
			}
			if len(page) != 2 {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("domain %q: got %q, want %q", domain, got, want)
		}
	}
}
