package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestUserSearchAndBulk(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serveWith(t, func(*node.Config) {}))
	ok(t, "", "domain", "add", "example.org")
	file := "email,name\njg@example.org,José García\n"
	var temps []string
	for i := range 1001 { // more than a page
		temps = append(temps, fmt.Sprintf("t%04d@example.org", i))
		file += temps[i] + ",Temp Worker\n"
	}
	if r := covey(t, file, "user", "import", "-"); r.code != 0 { // it warns about the missing passwords
		t.Fatal(r.err)
	}
	want := regexp.MustCompile(`^ADDRESS +NAME +LOGIN +TWO_FACTOR +LAST_LOGIN .*\njg@example.org +José García +yes +off +- .*\n$`)
	if got := ok(t, "", "user", "list", "--search", "GARCIA"); !want.MatchString(got) {
		t.Errorf("search:\n%s", got)
	}
	if r := covey(t, "", "user", "list", "--search", "nobody"); r.code != 0 || !strings.Contains(r.err, "no accounts match") {
		t.Errorf("without matches: %+v", r)
	}
	for text, want := range map[string]int{"worker": 1001, "": 1002, "nobody": 0} {
		if got := decoded[[]admin.UserMatch](t, "", "user", "list", "--search", text, "--sort", "size"); got == nil || len(got) != want {
			t.Errorf("the search for %q finds %d accounts, want %d", text, len(got), want)
		}
	}
	if got := ok(t, "", "user", "list", "--search", "worker"); strings.Count(got, "\n") != 1002 {
		t.Errorf("the table has %d lines", strings.Count(got, "\n"))
	}

	r := covey(t, "", "user", "bulk", "disable", "nobody@example.org", "jg@example.org")
	if !regexp.MustCompile(`\nnobody@example.org +failed +\S.*\njg@example.org +done`).MatchString(r.out) || r.code == 0 {
		t.Errorf("a change with one failure: %+v", r)
	}
	if !decoded[admin.User](t, "", "user", "show", "jg@example.org").Disabled {
		t.Error("the account after the failure is not disabled")
	}
	temps = temps[:admin.MaxBulk+1]
	if got := decoded[[]admin.BulkOutcome](t, "", append([]string{"user", "bulk", "quota", "--quota", "2GiB"}, temps...)...); len(got) != len(temps) {
		t.Errorf("%d outcomes for %d accounts", len(got), len(temps))
	}
	if u := decoded[admin.User](t, "", "user", "show", temps[admin.MaxBulk]); u.Quota != 2<<30 {
		t.Errorf("the quota of the last account is %d", u.Quota)
	}
}
