package mailquery

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

var noon = time.Date(2026, 3, 15, 12, 0, 0, 0, time.UTC)

var samples = []struct {
	name   string
	box    storage.Mailbox
	header string
}{
	{"ann", storage.Mailbox{Name: "INBOX"}, "From: Ann <Ann@Example.org>\r\nTo: bob@example.net\r\nMessage-ID: <One@x.example>\r\nSubject: re: plan"},
	{"suffix", storage.Mailbox{Name: "Bulk", Use: storage.Junk}, "From: ann@example.org.evil\r\nMessage-ID: <One@x.example.evil>"},
	{"prefix", storage.Mailbox{Name: "Sent Items", Use: storage.Sent}, "From: joann@example.org\r\nCc: a@b.example, ann@example.org\r\nMessage-ID: (old) <{2}@x> (mailer)"},
	{"name", storage.Mailbox{Name: "Work"}, "From: \"ann@example.org\" <eve@xn--bcher-kva.example>\r\nMessage-ID: bare\r\nReferences: <One@x.example>"},
}

// matching returns the names of the samples that match a query.
func matching(t *testing.T, q Query) (names []string) {
	slot := search.NewLimiter(1).Slot(t.Context(), 1)
	for _, s := range samples {
		text := s.header + "\r\n\r\nbody\r\n"
		summary, err := message.Parse(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		src := message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(text), nil }}
		ok, err := search.NewUnindexedMatcher(q.Match, &s.box).MatchSource(slot, &storage.Message{Date: noon}, summary, src)
		if err != nil {
			t.Fatal(err)
		}
		if ok {
			names = append(names, s.name)
		}
	}
	return names
}

func parseLeniently(s string) (Query, error) {
	return Parse(s, Options{Now: noon, HasName: hasNameOrUse, IsOwn: func(covey.Address) bool { return false }, Highlight: func(string, *message.Needle) {}})
}

func TestStrictMatches(t *testing.T) {
	for text, want := range map[string]string{
		`from:ann@example.org`:           "ann",
		`from:<ANN@example.org>`:         "ann",
		`from:"Bob <ann@example.org>"`:   "ann",
		`from:(ann@example.org OR joan)`: "ann prefix",
		`-from:ann@example.org`:          "suffix prefix name",
		`from:ann@example`:               "",
		`from:@example.org`:              "ann prefix",
		`from:eve@xn--bcher-kva.example`: "name",
		`from:eve@BÜCHER.example`:        "name",
		`-from:eve@bücher.example`:       "ann suffix prefix",
		`cc:ann@example.org`:             "prefix",
		`to:ob@example.net`:              "",
		`message-id:<One@x.example>`:     "ann",
		`Message-ID:One@x.example`:       "ann",
		`message-id:"<One@x.example>"`:   "ann",
		`message-id:one@x.example`:       "",
		`message-id:One`:                 "",
		`message-id:<{2}@x>`:             "prefix",
		`message-id:<bare>`:              "name",
		`subject:"re: plan"`:             "ann",
		`subject:„re: plan“ AND body`:    "ann",
		`{in:inbox in:work}`:             "ann name",
		`in:spam`:                        "suffix",
		`in:junk OR in:sent`:             "suffix prefix",
		`"OR" "-" "(" "form:x"`:          "",
	} {
		q, err := ParseStrict(text, noon)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if got := strings.Join(matching(t, q), " "); got != want {
			t.Errorf("%s matches %q, want %q", text, got, want)
		}
	}
}

func TestLenientMatches(t *testing.T) {
	for text, want := range map[string]string{
		`from:ann@example.org`:          "ann suffix name",
		`message-id:One@x.example`:      "ann",
		`message-id:<> message-id: re:`: "ann",
	} {
		q, err := parseLeniently(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if got := strings.Join(matching(t, q), " "); got != want {
			t.Errorf("%s matches %q, want %q", text, got, want)
		}
	}
}

var rejected = map[string][]string{
	"it is empty":        {"", " \u3000"},
	"needs a value":      {"from:", "from: ann", `subject:""`, `subject:" "`, "a -in:", "is:", "filename:", "message-id:", "before:", `from:(a "")`},
	"no text":            {`a ""`, "a -\u200b", "subject:\u200b"},
	"address is empty":   {"from:<>", `-to:"Ann <>"`},
	"one address":        {"from:a@x.example,b@x.example", "-from:a@x.example;", `to:"A <a@x.example>, B <b@x.example>"`},
	"ID is empty":        {"message-id:<>"},
	"brackets is empty":  {"()", "a {}", "a from:()", "a -( )"},
	"one hyphen":         {"-", "a - b", "(a -)", "--a", "a NOT b"},
	"put it in quotes":   {"form:x", "http://x.example", "subject:(re:x)", "is:important", "a)", "(a})", `subject:a"b c"`, "in:(a b)", "a OR(b)"},
	"closing quotation":  {`"a`, `subject:"a b`, `a "`, "«a b", `("a)`},
	"closing ) is":       {"(a", "from:(a OR b", "((a)"},
	"closing } is":       {"{a b"},
	"a term on each":     {"a OR", "a OR ", "OR a", "a OR OR b", "(a OR )", "(a OR)", "a AND", "a OR AND b", "a AND OR b"},
	"use parentheses":    {"{a AND b}"},
	"has no meaning":     {"from:me", "to:(a OR ME)"},
	"Use an age like 2d": {"newer_than:2"},
	"no wildcards":       {"from:*@example.org", "subject:win*", "from:(a OR *.example)"},
	"The limit is":       {strings.Repeat("a ", MaxTerms+1), strings.Repeat("a", MaxLength+1)},
}

func TestStrictRejects(t *testing.T) {
	for want, queries := range rejected {
		for _, text := range queries {
			q, err := ParseStrict(text, noon)
			if q.Match != nil || !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: error %v, want %q", text, err, want)
			}
		}
	}
}

func TestDatesUseTheZone(t *testing.T) {
	for offset, want := range map[int]int{0: 0, 13: len(samples)} {
		q, err := ParseStrict("after:2026-03-16", noon.In(time.FixedZone("", offset*3600)))
		if err != nil {
			t.Fatal(err)
		}
		if got := matching(t, q); len(got) != want {
			t.Errorf("UTC%+d: matches %q, want %d", offset, got, want)
		}
	}
}

// A query that the strict mode accepts selects no more than in webmail, unless it has a full address.
func FuzzStrict(f *testing.F) {
	f.Add(`from:(ann OR {b c}) -subject:"re: plan" message-id:<a> newer_than:2d`)
	for _, queries := range rejected {
		f.Add(queries[0])
	}
	f.Fuzz(func(t *testing.T, s string) {
		lenient, errLenient := parseLeniently(s)
		strict, err := ParseStrict(s, noon)
		if err != nil {
			return
		}
		if errLenient != nil || lenient.Match == nil || strict.Match == nil {
			t.Fatalf("strict %+v; lenient %+v, error %v", strict, lenient, errLenient)
		}
		if got, want := matching(t, strict), matching(t, lenient); !strings.Contains(s, "@") && !isSubset(got, want) {
			t.Errorf("strict matches %q, lenient %q", got, want)
		}
	})
}

func isSubset(part, whole []string) bool {
	return !slices.ContainsFunc(part, func(name string) bool { return !slices.Contains(whole, name) })
}
