package webmail

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// noon is when the searches of these tests are typed.
var noon = time.Date(2026, 3, 15, 12, 0, 0, 0, time.UTC)

// A sample is a message as a search sees it.
type sample struct {
	name, folder, from, subject, text string

	at    time.Time
	size  int64
	flags covey.SystemFlags
	files bool
}

// is answers for a word.
func (s sample) is(t *term) (matchResult, error) {
	switch {
	case t.all:
		return matchYes, nil
	case t.folder != "":
		return matchIf(hasName(&storage.Mailbox{Name: s.folder}, t.folder)), nil
	case t.test != nil:
		return matchIf(t.test(&storage.Message{Date: s.at, Size: s.size, Flags: covey.Flags{System: s.flags}})), nil
	case t.files:
		return matchIf(s.files), nil
	case t.file != nil:
		return matchIf(s.files && t.file.In("plan.pdf")), nil
	case t.me:
		return matchIf(s.from == "Ann"), nil
	case t.field != "":
		return matchIf(t.text.In(map[string]string{"from": s.from, "subject": s.subject}[t.field])), nil
	}
	return matchIf(t.text.In(s.from + " " + s.subject + " " + s.text)), nil
}

var samples = []sample{
	{"plan", "INBOX", "Ann", "The plan", "for next week", noon.AddDate(0, 0, -1), 10_000_001, covey.Seen, true},
	{"trip", "Sent", "Bob", "A trip", "to http://x.example (by train)", noon.AddDate(0, -2, 0), 499_999, covey.Flagged, false},
	{"bill", "Junk", "Carol", "Pay this", "or else", noon.AddDate(-2, 0, 0), 2_000_000, covey.Seen | covey.Flagged, false},
}

// Words mean what they mean in Gmail.
func TestQuery(t *testing.T) {
	for text, want := range map[string]string{
		`the plan`:   "plan",
		`"the plan"`: "plan",
		`"plan the"`: "",
		`from:ann`:   "plan",
		`FROM:Ann subject:"the plan" is:read has:attachment`: "plan",
		`from: plan`:        "plan",
		`is:unread`:         "trip",
		`is:starred`:        "trip bill",
		`in:Spam`:           "bill",
		`in:inbox`:          "plan",
		`http://x.ex`:       "trip",
		`(by train)`:        "trip",
		`label:train`:       "",
		`:( `:               "",
		`before:2026-03-14`: "trip bill",
		`after:2026/3/14`:   "plan",
		`after:2026-3-15`:   "",
		`older:2026-03-14`:  "trip bill",
		`newer:2026/3/14`:   "plan",
		`in:anywhere pay`:   "bill",
		`is:read AND pay`:   "bill",
		`filename:pdf`:      "plan",
		`from:me`:           "plan",
		`AND pay`:           "", // there is nothing before it: it is a text

		`older_than:2d`:               "trip bill",
		`newer_than:2d`:               "plan",
		`newer_than:3m older_than:1m`: "trip",
		`older_than:1Y`:               "bill",
		`larger:10M`:                  "plan",
		`larger:500K`:                 "plan bill",
		`smaller:500kb`:               "trip",
		`larger:499999`:               "plan bill",
		`smaller:499999`:              "",

		`plan OR trip`:                     "plan trip",
		`from:ann OR from:bob is:read`:     "plan", // OR binds its neighbours alone
		`is:read from:ann OR from:bob`:     "plan",
		`plan OR trip OR from:carol`:       "plan trip bill",
		`{from:ann trip}`:                  "plan trip",
		`{from:ann trip} is:unread`:        "trip",
		`from:(ann OR bob)`:                "plan trip",
		`from:{ann carol} is:starred`:      "bill",
		`from:carol OR (is:unread a)`:      "trip bill",
		`(is:read (from:carol OR from:bob`: "bill", // what is open ends with the text
		`else OR`:                          "bill", // no words between which it stands: it is a text
		`OR pay`:                           "bill",
		`"OR" pay`:                         "bill",
		`or pay`:                           "bill",
		`"is:important"`:                   "",
		`() {} "" plan`:                    "plan",

		`-plan`:                      "trip bill",
		`-from:ann is:read`:          "bill",
		`trip -"by train"`:           "",
		`-"the plan" -in:spam`:       "trip",
		`-(is:unread from:bob)`:      "plan bill",
		`-{from:ann train}`:          "bill",
		`from:(-ann -bob)`:           "bill",
		`-is:read OR from:ann`:       "plan trip",
		`-has:attachment -larger:1M`: "trip",
		`plan -`:                     "", // a dash is a text, as is what has one within
		`x-example`:                  "",
		`(plan -)`:                   "",
		`--plan`:                     "",
	} {
		q, err := parseQuery(text, noon)
		if err != nil || q == nil {
			t.Errorf("%s: %v, error %v", text, q, err)
			continue
		}
		var got []string
		for _, s := range samples {
			if a, _ := q.eval(s.is); a == matchYes {
				got = append(got, s.name)
			}
		}
		if d := cmp.Diff(want, strings.Join(got, " ")); d != "" {
			t.Errorf("%s (-want +got):\n%s", text, d)
		}
	}
	for _, empty := range []string{"", "  ", "from:", `""`, "({ })", "in:", "-from:", "-({ })"} {
		if q, err := parseQuery(empty, noon); q != nil || err != nil {
			t.Errorf("%q: %+v, error %v", empty, q, err)
		}
	}
}

// What cannot be read is said, with how to write it.
func TestUnclearQuery(t *testing.T) {
	for text, want := range map[string]string{
		"before:tomorrow": "“before:tomorrow” cannot be read. A day is written as", "a OR (after:)": "“after:” cannot be read.",
		"older_than:2": "An age is written as 2d, 3m or 1y", "newer_than:-2d": "An age", "older_than:d": "An age", "older_than:": "An age", "older_than:99999y": "An age",
		"larger:big": "A size is written as 10M or 500K", "larger:M": "A size", "smaller:10KM": "A size", "larger:9999999999999M": "A size", "larger:": "A size",
		"list:dev": "“list:dev” cannot be read. Gmail has this word", "plan -is:important": "In quotes it is a text", "has:drive": "In quotes",
		strings.Repeat("a ", maxWords+1): "at most 20 words", strings.Repeat("a", maxQuery+1): "at most 500 letters",
	} {
		if _, err := parseQuery(text, noon); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", text, err, want)
		}
	}
}

// The page shows every word, and none that is only taken for a text.
func TestSearchHelp(t *testing.T) {
	s := newSite(t)
	page := s.do("/search", nil).Body.String()
	shown := make(map[string]bool)
	for _, m := range regexp.MustCompile(`<code>([a-z_]+):([^<]+)</code>`).FindAllStringSubmatch(page, -1) {
		if q, err := parseQuery(strings.ReplaceAll(m[1]+":"+m[2], "&#34;", `"`), noon); err != nil || q == nil || q.text != nil && q.field == "" {
			t.Errorf("%s: %+v, error %v", m[0], q, err)
		}
		shown[m[1]] = true
		shown[m[1]+":"+m[2]] = true
	}
	for _, word := range []string{
		"from", "to", "cc", "subject", "in", "before", "after", "older_than", "newer_than", "larger", "smaller", "has:attachment", "is:unread", "is:read", "is:starred",
	} {
		if !shown[word] {
			t.Errorf("the page does not show %s", word)
		}
	}
	for _, text := range []string{"<code>ann OR bob</code>", "<code>{ann bob}</code>", "<code>-bob</code>", "<code>-from:bob</code>"} {
		if !strings.Contains(page, text) {
			t.Errorf("the page does not show %s", text)
		}
	}
}

func FuzzQuery(f *testing.F) {
	f.Add(`a "b c" from:"d`)
	f.Add(`from:(a OR {b c}) older_than:2d OR larger:10M`)
	f.Add(`-a -from:(b -{c -"d"}) --e -`)
	f.Fuzz(func(t *testing.T, s string) {
		q, err := parseQuery(s, noon)
		if q == nil || err != nil {
			return
		}
		words := 0
		a, err := q.eval(func(w *term) (matchResult, error) {
			words++
			return samples[0].is(w)
		})
		if words > maxWords || a == matchMaybe || err != nil {
			t.Errorf("%d words, answer %d, error %v", words, a, err)
		}
	})
}
