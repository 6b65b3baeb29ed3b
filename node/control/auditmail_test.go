package control

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/redact"
	"github.com/covey-mail/covey/node/admin"
)

// storedFields returns the fields of a request as the directory stores them.
func storedFields(t *testing.T, req any) (fields map[string]string) {
	t.Helper()
	text := redact.Request(encodeFields(auditFields(nil, req)), directory.MaxAuditRequest)
	if err := json.Unmarshal([]byte(text), &fields); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return fields
}

func TestAuditKeepsTheWholeQuery(t *testing.T) {
	padded := strings.Repeat("<", 490) + " OR salary"
	for query, want := range map[string]string{
		padded:                                  padded,
		"https://evil.test/?a from:a@evil.test": "https[:]//evil.test/?a from:a@evil.test",
		"https://ann:p/w@evil.test/ invoice":    "https[:]//(redacted)@evil.test/ invoice",
		"one\ntwo\x1b[2J\u202e":                 "one two[2J",
	} {
		got := storedFields(t, admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: query, Domain: "a.test"}, After: "page"})
		if diff := cmp.Diff(map[string]string{"query": want, "domain": "a.test"}, got); diff != "" {
			t.Error(diff)
		}
	}
}

func TestAuditCountsRefs(t *testing.T) {
	query := admin.MailQuery{Query: "invoice", Account: "ann@a.test"}
	got := storedFields(t, admin.MailRemoveRequest{MailQuery: query, Refs: make([]string, admin.MaxMailRefs), ID: "r1", Permanent: true})
	want := map[string]string{"query": "invoice", "address": "ann@a.test", "selected": "1000", "removal": "r1", "permanent": "true"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestAuditShowsALargeRule(t *testing.T) {
	many := slices.Repeat([]string{"*@evil.test"}, 200)
	conditions := admin.RuleConditions{Senders: many, Recipients: many, Accounts: many, HELO: many, Headers: []string{"Link: https://a.test/?*"}}
	got := storedFields(t, admin.RuleRequest{Rule: admin.Rule{Name: "large", RuleConditions: conditions, Action: "reject", Text: "No"}})
	for name, want := range map[string]string{
		"name": "large", "action": "reject", "text": "No", "headers": `["Link: https[:]//a.test/?*"]`, "recipients": `["*@evil.test","*@evil.test"`,
	} {
		if !strings.HasPrefix(got[name], want) {
			t.Errorf("%s is %q, want it to start with %q", name, got[name], want)
		}
	}
}

func TestAuditShowsTheScopeOfADomainAdmin(t *testing.T) {
	s := new(Server)
	for want, domains := range map[string][]string{
		`{"all":"true","domain":"a.test","query":"x"}`:          {"a.test"},
		`{"all":"true","domains":"a.test, b.test","query":"x"}`: {"a.test", "b.test"},
	} {
		fields := queryFields(admin.MailQuery{Query: "x", All: true})
		call := s.newAuditCall(Caller{Role: admin.DomainAdmin, Domains: domains}, admin.MailSearch, fields)
		if call.entry.Request != want {
			t.Errorf("got %s, want %s", call.entry.Request, want)
		}
	}
}

func TestPagesOfConcurrentSearchesShareEntries(t *testing.T) {
	var a auditState
	now := time.Unix(1e9, 0)
	entries := make(map[*series]bool)
	const repeats, pages = 2, 2 * entryBurst
	for i := range repeats * pages {
		for _, query := range []string{"one", "two"} {
			call := callAt(now, admin.DomainAdmin, "ann", admin.MailSearch)
			call.entry.Request = query
			call.first = i%pages == 0
			r, err := a.join(call)
			if err != nil {
				t.Fatal(err)
			}
			entries[r] = true
			now = now.Add(time.Second)
			a.leave(r, call, nil, now)
		}
	}
	if len(entries) != 2*repeats {
		t.Errorf("got %d entries, want %d", len(entries), 2*repeats)
	}
}
