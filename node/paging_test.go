package node

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// Each address is the cursor once, because the API's pages have one row.
func TestListsPageToTheirEnd(t *testing.T) {
	t.Parallel()
	n, browser := withConsole(t)
	browser.logIn("alice")
	domains := []string{"xn--bcher-kva.example", "xn--mller-kva.example"}
	var accounts, aliases, lines []string
	for _, domain := range domains {
		call(t, n, ops.DomainAdd, admin.Name{Name: domain})
		aliases = append(aliases, "@"+domain)
		for _, local := range []string{" a", "!", `"`, "#", "a b", "a..b", "a@b", `a\`, "z", "é", "\u3000"} { // sorted
			account, alias := covey.Address{Local: local + "1", Domain: domain}, covey.Address{Local: local + "2", Domain: domain}
			accounts, aliases = append(accounts, account.String()), append(aliases, alias.String())
			call(t, n, ops.UserAdd, admin.UserRequest{Address: account.String(), Hash: new(sha)})
		}
	}
	for _, a := range aliases {
		call(t, n, ops.AliasAdd, admin.Alias{Address: a, Targets: accounts[:1]})
	}
	same := func(what string, want, got []string) {
		t.Helper()
		got = slices.DeleteFunc(got, func(a string) bool { return strings.HasSuffix(a, "@example.org") })
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("%s (-want +got):\n%s", what, diff)
		}
	}
	var client *consoleUser
	for _, r := range []admin.TokenRequest{{Name: "domains", Role: admin.DomainAdmin, Domains: domains}, {Name: "all", Role: admin.Operator}} {
		client = newConsoleUser(t, n)
		client.header.Set("Authorization", "Bearer "+call(t, n, ops.TokenCreate, r).Secret)
		same("accounts", accounts, client.apiRows("/accounts", ""))
		same("aliases", aliases, client.apiRows("/aliases", ""))
		same("a quoted address", accounts[4:5], client.apiRows("/accounts", accounts[4]))
		same("the start of a quoted address", []string{accounts[6], accounts[17]}, client.apiRows("/accounts", `"a@b`))
	}

	// The last row of the console's first page starts with a space.
	for i := range 50 - 2 - len(accounts)/2 { // alice and bob come first
		address := fmt.Sprintf("m%02d@%s", i, domains[0])
		accounts, lines = slices.Insert(accounts, 8+i, address), append(lines, address+" "+sha)
	}
	call(t, n, ops.UserImport, admin.ImportRequest{Lines: lines})
	same("console", accounts, browser.rows("/accounts"))
	for _, list := range []struct {
		path string
		want []string
	}{{"/accounts/export", accounts}, {"/aliases/export", aliases}} {
		rows, err := csv.NewReader(strings.NewReader(browser.get(list.path).body)).ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, row := range rows[1:] {
			got = append(got, strings.ReplaceAll(row[0], "'", ""))
		}
		same(list.path, list.want, got)
	}

	call(t, n, ops.UserRemove, admin.Name{Name: accounts[4]})
	same("removed accounts", accounts[4:5], client.apiRows("/removed-accounts", `"a b1"@bücher.example`))
}

// The node reads 1,000 removed accounts at a time, so a search can get a short page that is not the last.
func TestConsoleFindsAllRemovedAccounts(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	n, browser := withConsole(t)
	for i := range 1001 {
		address := fmt.Sprintf("u%03d.%d@example.org", i%1000, i/1000)
		call(t, n, ops.UserAdd, admin.UserRequest{Address: address, Hash: new(sha)})
		call(t, n, ops.UserRemove, admin.Name{Name: address})
	}
	if got := browser.logIn("alice").rows("/accounts/removed?q=u000"); len(got) != 2 {
		t.Errorf("got %q, want the first and the last account", got)
	}
}

// maxTestPages ends a listing that loops.
const maxTestPages = 100

// apiRows returns the addresses in a list of the API, which it reads one at a time.
func (u *consoleUser) apiRows(path, prefix string) (list []string) {
	u.t.Helper()
	query := url.Values{"limit": {"1"}}
	if prefix != "" {
		query.Set("prefix", prefix)
	}
	for range maxTestPages {
		var page struct {
			Items []struct{ Address string }
			Next  string `json:"next_cursor"`
		}
		u.get("/api/v1" + path + "?" + query.Encode()).expect(200)
		if err := json.Unmarshal([]byte(u.body), &page); err != nil {
			u.t.Fatal(err)
		}
		for _, item := range page.Items {
			list = append(list, item.Address)
		}
		if query.Set("cursor", page.Next); page.Next == "" {
			break
		}
	}
	return list
}

// rows returns the names in a list of the console, following the links to the next page.
func (u *consoleUser) rows(path string) (list []string) {
	u.t.Helper()
	row, link := regexp.MustCompile(`<th scope="row">(?:<a [^>]*>)?([^<]*)`), regexp.MustCompile(`href="([^"]*)" rel="next"`)
	for range maxTestPages {
		u.get(path).expect(200)
		for _, m := range row.FindAllStringSubmatch(u.body, -1) {
			list = append(list, html.UnescapeString(m[1]))
		}
		next := link.FindStringSubmatch(u.body)
		if next == nil {
			break
		}
		path = html.UnescapeString(next[1])
	}
	return list
}
