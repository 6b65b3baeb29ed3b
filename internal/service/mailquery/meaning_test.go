package mailquery

import (
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/samplemail"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

const signed = "From: sig@example.net\r\nContent-Type: multipart/signed; boundary=b\r\n\r\n--b\r\n\r\nHello\r\n--b\r\n" +
	"Content-Type: application/pkcs7-signature\r\nContent-Disposition: attachment; filename=smime.p7s\r\n\r\nx\r\n--b--\r\n"

var realistic = []struct{ name, text string }{
	{"unrelated", samplemail.Unrelated()},
	{"eric", samplemail.Message{From: "Eric Ames <eric@example.co>", Subject: "Rent", Text: "The transfer is on its way, Tim."}.String()},
	{"joanna", samplemail.Message{From: "Joanna <jo@example.com>", Subject: "Time sheets", Text: "Ask ann@example.co.uk"}.String()},
	{"uk", samplemail.Message{From: `"ceo@example.co" <ceo@example.co.uk>`, Subject: "Handyrechnung", Files: []samplemail.File{{Name: "invoice.docx"}}}.String()},
	{"paypal", samplemail.Message{From: "pay@paypal.example"}.String()},
	{"accent", samplemail.Message{From: "pay@xn--pypal-rqa.example"}.String()},
	{"muller", samplemail.Message{From: "m@muller.example", To: "x@sub.example.co"}.String()},
	{"unicode", samplemail.Message{From: "m@müller.example"}.String()},
	{"ascii", samplemail.Message{From: "m@XN--MLLER-KVA.example"}.String()},
	{"wrapped", "Subject: Re\r\n\r\nYes\r\n> the annual\r\n> meeting\r\n"},
	{"signed", signed},
	{"patch", "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nHello\r\n--b\r\nContent-Type: text/x-diff; name=fix.diff\r\n\r\n+ x\r\n--b--\r\n"},
}

// selected returns the names of the realistic messages that match q.
func selected(t *testing.T, q *search.Query) (names []string) {
	slot := search.NewLimiter(1).Slot(t.Context(), 1)
	for _, m := range realistic {
		summary, err := message.Parse(strings.NewReader(m.text))
		if err != nil {
			t.Fatal(err)
		}
		src := message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(m.text), nil }}
		ok, err := search.NewUnindexedMatcher(q, &storage.Mailbox{Name: "INBOX"}).MatchSource(slot, &storage.Message{Date: noon}, summary, src)
		if err != nil {
			t.Fatal(err)
		}
		if ok {
			names = append(names, m.name)
		}
	}
	return names
}

func checkSelected(t *testing.T, text, lenient, strict string) {
	t.Helper()
	q, err := parseLeniently(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if got := strings.Join(selected(t, q.Match), " "); got != lenient {
		t.Errorf("%s finds %q, want %q", text, got, lenient)
	}
	got := "error"
	if q, err := ParseStrict(text, noon); err == nil {
		got = strings.Join(selected(t, q.Match), " ")
	}
	if got != strict {
		t.Errorf("%s removes %q, want %q", text, got, strict)
	}
}

func TestWordsAndDomains(t *testing.T) {
	for text, want := range map[string]string{
		`eric`:                        "eric",
		`rent`:                        "eric",
		`transfer`:                    "eric",
		`tim`:                         "eric",
		`time`:                        "joanna",
		`*tim`:                        "eric joanna",
		`rechnung`:                    "",
		`*rechnung`:                   "uk",
		`subject:*rechnung`:           "uk",
		`subject:(*rechnung OR rent)`: "eric uk",
		`*"ransfer is"`:               "eric",
		`"*rechnung"`:                 "",
		`from:ann`:                    "",
		`from:*ann`:                   "joanna",
		`from:joan`:                   "joanna",
		`body:transfer`:               "eric",
		`body:(tim OR sheets)`:        "eric",
		`invoice`:                     "uk",
		`filename:doc`:                "uk",
		`filename:voice`:              "",
		`filename:*voice`:             "uk",
		`filename:smime`:              "",

		`from:@example.co`:            "eric",
		`from:@EXAMPLE.com`:           "joanna",
		`from:@example`:               "",
		`to:@example.co`:              "",
		`to:@sub.example.co`:          "muller",
		`from:@paypal.example`:        "paypal",
		`from:@pàypal.example`:        "accent",
		`from:@muller.example`:        "muller",
		`from:@müller.example`:        "unicode ascii",
		`from:@xn--mller-kva.example`: "unicode ascii",
		`@example.co`:                 "eric uk",
		`@example.co.uk`:              "joanna uk",
		`@pàypal.example`:             "accent",
		`@muller.example`:             "muller",
	} {
		checkSelected(t, text, want, want)
	}
}

func TestNoTechnicalWordMatches(t *testing.T) {
	for _, word := range samplemail.TechnicalWords {
		checkSelected(t, "from:quill "+word, "", "")
	}
	checkSelected(t, "from:quill -transfer", "unrelated", "")
}

func TestRemovalSelectsLess(t *testing.T) {
	for _, tt := range []struct{ query, lenient, strict string }{
		{`from:quill -rent`, "unrelated", ""},
		{`from:quill -(-rent)`, "", ""},
		{`from:sig -has:attachment`, "signed", ""},
		{`from:sig -filename:p7s`, "signed", ""},
		{`has:attachment`, "uk patch", "uk"},
		{`hello -has:attachment`, "signed", ""},
		{`"annual meeting"`, "wrapped", ""},
		{`yes -"annual meeting"`, "", ""},
		{`subject:{rent time} -from:@example.co`, "joanna", ""},
		{`from:m -from:@müller.example`, "muller", ""},
		{`tim*`, "eric joanna", "error"},
		{`from:*@example.co`, "eric", "error"},
		{`from:*c@example.co`, "eric", "error"},
	} {
		checkSelected(t, tt.query, tt.lenient, tt.strict)
	}
}

// Random queries must select no message that they spare if each term has only its broad meaning.
func TestRemovalNeverSelectsMore(t *testing.T) {
	substring := func(field, text string) *search.Query {
		n, err := message.NewUnaccentedNeedle(text)
		if err != nil {
			t.Fatal(err)
		}
		if field == "" {
			return search.Text(n)
		}
		return search.Header(field, n)
	}
	type query struct {
		text  string
		broad *search.Query
	}
	terms := []query{
		{"has:attachment", search.Summary(func(s *message.Summary) bool { return len(s.Root.Attachments()) > 0 })},
		{`"annual meeting"`, substring("", "annual meeting")},
		{"from:@example.co", substring("from", "@example.co")},
		{"from:ann", substring("from", "ann")},
		{"subject:tim", substring("subject", "tim")},
	}
	for _, word := range []string{"eric", "transfer", "hello", "bark", "@example.co", "smime"} {
		terms = append(terms, query{word, substring("", word)})
	}
	random := rand.New(rand.NewPCG(5, 6))
	var draw func(depth int) query
	draw = func(depth int) query {
		if depth == 0 {
			return terms[random.IntN(len(terms))]
		}
		a, b := draw(depth-1), draw(random.IntN(depth))
		return []query{
			{"-(" + a.text + ")", search.Not(a.broad)},
			{"(" + a.text + " " + b.text + ")", search.And(a.broad, b.broad)},
			{"{" + a.text + " " + b.text + "}", search.Or(a.broad, b.broad)},
		}[random.IntN(3)]
	}
	for range 200 {
		drawn := draw(1 + random.IntN(3))
		q, err := ParseStrict(drawn.text, noon)
		if err != nil {
			t.Fatalf("%s: %v", drawn.text, err)
		}
		before := selected(t, drawn.broad)
		for _, name := range selected(t, q.Match) {
			if !slices.Contains(before, name) {
				t.Errorf("%s also selects %s", drawn.text, name)
			}
		}
	}
}

func TestHints(t *testing.T) {
	for text, want := range map[string]Query{
		`rechnung`:                                    {InsideWords: `*rechnung`},
		`ä subject:(b OR "c d") -e is:read *f`:        {InsideWords: `*ä subject:(*b OR *"c d") -e is:read *f`},
		`報告 $50 from:me ann@example.org @example.org`: {},
		`Subjekt:lunch since:2027-01-01 since:x`:      {UnknownOperators: []string{"subjekt", "since"}},
		`https://example.org 12:30 "re:x"`:            {InsideWords: `https://example.org 12:30 *"re:x"`},
		strings.Repeat("a", MaxLength):                {},
		`newer_than:2M older_than:1mo`:                {MonthTerms: []MonthTerm{{"newer_than:2M", noon.AddDate(0, -2, 0)}}},
	} {
		got, err := parseLeniently(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		got.Match = nil
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", text, d)
		}
	}
}

func TestAges(t *testing.T) {
	for age, want := range map[string]time.Time{
		"30min": noon.Add(-30 * time.Minute), "2h": noon.Add(-2 * time.Hour), "2D": noon.AddDate(0, 0, -2),
		"30m": noon.AddDate(0, -30, 0), "3mo": noon.AddDate(0, -3, 0), "1y": noon.AddDate(-1, 0, 0),
	} {
		q, err := ParseStrict("newer_than:"+age, noon)
		if err != nil || !q.Match.Earliest().Equal(want) {
			t.Errorf("%s: %+v, error %v", age, q, err)
		}
	}
}

func TestExcludedFolders(t *testing.T) {
	account := []storage.Mailbox{
		{Name: "INBOX"}, {Name: "Archiv", Use: storage.Archive}, {Name: "Archiv/2024/Q1"}, {Name: "Legal/Cases"}, {Name: "Legalese"},
	}
	for text, want := range map[string]string{
		"-in:archive":         "INBOX Legal/Cases Legalese",
		"-in:Archiv/2024":     "INBOX Archiv Legal/Cases Legalese",
		"-{in:legal in:spam}": "INBOX Archiv Archiv/2024/Q1 Legalese",
		"in:archive":          "Archiv",
		"-(-in:archive)":      "Archiv",
	} {
		q, err := ParseStrict(text, noon)
		if err != nil {
			t.Fatal(err)
		}
		q.Excluded.SetFolders(account)
		var got []string
		for i := range account {
			if q.Match.MayMatchIn(&account[i]) {
				got = append(got, account[i].Name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s searches %q, want %q", text, got, want)
		}
	}
	q, _ := ParseStrict("-in:Trash -in:inbox -in:legal -in:Legl in:Other", noon)
	q.Excluded.SetFolders(account)
	if !slices.Equal(q.Excluded.Names, []string{"legal", "Legl"}) || !q.Excluded.Exists("legal") || q.Excluded.Exists("Legl") {
		t.Errorf("got %+v", q.Excluded)
	}
}
