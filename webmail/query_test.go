package webmail

import (
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/service/mailquery"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// noon is when the searches of these tests are typed.
var noon = time.Date(2026, 3, 15, 12, 0, 0, 0, time.UTC)

// samples are the messages that TestQuery searches. Each is padded to its size.
var samples = []struct {
	name, folder, text string

	at    time.Time
	size  int
	flags covey.SystemFlags
}{
	{"plan", "INBOX", "From: Ann <me@example.org>\r\nSubject: The plan\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nfor next week\r\n" +
		"--b\r\nContent-Type: application/pdf; name=plan.pdf\r\n\r\n", noon.AddDate(0, 0, -1), 10_000_001, covey.Seen},
	{"trip", "Sent", "From: Bob\r\nSubject: A trip\r\n\r\nto http://x.example (by train)", noon.AddDate(0, -2, 0), 499_999, covey.Flagged},
	{"bill", "Junk", "From: Carol\r\nSubject: Pay this\r\n\r\nor else", noon.AddDate(-2, 0, 0), 2_000_000, covey.Seen | covey.Flagged},
}

func parseAtNoon(text string) (*query, error) {
	return parseQuery(nil, text, noon, func(a covey.Address) bool { return a.Local == "me" })
}

// sampleSearch stores the samples and returns a function that lists those matching a query.
func sampleSearch(t *testing.T) func(*query) []string {
	v := visitOf(t, mailboxtest.New(t, 1), "/")
	names := make(map[covey.MailboxID]string)
	for _, s := range samples {
		text := s.text + strings.Repeat(strings.Repeat(" ", 78)+"\r\n", (s.size-len(s.text))/80)
		text += strings.Repeat(" ", s.size-len(text))
		at, err := v.mail.Append(t.Context(), s.folder, mailbox.AppendMessage{Date: s.at, Flags: covey.Flags{System: s.flags}}, strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		names[at.Mailbox] = s.name
	}
	return func(q *query) (got []string) {
		q.folders = []mailquery.FolderTerm{{}} // include Spam
		found, _ := hits(t, v, q)
		for _, at := range found {
			got = append(got, names[at.Mailbox])
		}
		return got
	}
}

// Words mean what they mean in Gmail.
func TestQuery(t *testing.T) {
	find := sampleSearch(t)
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
		`trip -`:                     "", // a dash is a text, as is what has one within
		`x-example`:                  "",
		`(trip -)`:                   "",
		`--plan`:                     "",
	} {
		q, err := parseAtNoon(text)
		if err != nil || q == nil {
			t.Errorf("%s: %v, error %v", text, q, err)
			continue
		}
		got := find(q)
		if d := cmp.Diff(want, strings.Join(got, " ")); d != "" {
			t.Errorf("%s (-want +got):\n%s", text, d)
		}
	}
	for _, empty := range []string{"", "  ", "from:", `""`, "({ })", "in:", "-from:", "-({ })"} {
		if q, err := parseAtNoon(empty); q != nil || err != nil {
			t.Errorf("%q: %+v, error %v", empty, q, err)
		}
	}
}

// What cannot be read is said, with how to write it.
func TestUnclearQuery(t *testing.T) {
	for text, want := range map[string]string{
		"before:tomorrow": "“before:tomorrow” is not a valid search term. Use a date", "a OR (after:)": "“after:” is not a valid search term.",
		"older_than:2": "Use an age like 2d", "newer_than:-2d": "an age", "older_than:d": "an age", "older_than:": "an age", "older_than:99999y": "an age",
		"larger:big": "Use a size like 10M or 500K", "larger:M": "a size", "smaller:10KM": "a size", "larger:9999999999999M": "a size", "larger:": "a size",
		"list:dev": "“list:dev” is not a valid search term. This Gmail operator", "plan -is:important": "put it in quotes", "has:drive": "in quotes",
		strings.Repeat("a ", mailquery.MaxTerms+1): "The limit is 20.", strings.Repeat("a", mailquery.MaxLength+1): "The limit is 500 characters",
	} {
		if _, err := parseAtNoon(text); err == nil || !strings.Contains(err.Error(), want) {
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
		text := strings.ReplaceAll(m[1]+":"+m[2], "&#34;", `"`)
		asText, _ := parseAtNoon(`"` + strings.ReplaceAll(text, `"`, "") + `"`)
		if q, err := parseAtNoon(text); err != nil || q == nil || reflect.DeepEqual(q, asText) {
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
		q, err := parseAtNoon(s)
		if q == nil || err != nil {
			return
		}
		if len(q.folders) > mailquery.MaxTerms || len(q.folders) == 0 && !q.match.MayMatchIn(&storage.Mailbox{Name: "INBOX"}) {
			t.Errorf("folder terms %v, or INBOX is excluded without one", q.folders)
		}
	})
}
