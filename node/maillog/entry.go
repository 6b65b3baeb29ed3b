package maillog

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey/directory"
)

// An Entry is one line of the mail log. Its JSON keys are the slog attribute keys, and missing
// attributes are zero.
type Entry struct {
	Time        time.Time     `json:"time"`
	Event       string        `json:"msg"`
	Transaction string        `json:"txn,omitempty"`
	Delivery    string        `json:"delivery,omitempty"`
	MessageID   string        `json:"message_id,omitempty"`
	Subject     string        `json:"subject,omitempty"`
	Listener    string        `json:"listener,omitempty"`
	Remote      string        `json:"remote,omitempty"`
	Helo        string        `json:"helo,omitempty"` // the name of a user's client
	From        string        `json:"from,omitempty"`
	User        string        `json:"user,omitempty"` // the authenticated user who submitted the message
	To          Recipients    `json:"to,omitempty"`
	Named       int           `json:"rcpts,omitempty"` // number of recipients
	Size        int64         `json:"size,omitempty"`
	Code        int           `json:"code,omitempty"` // SMTP reply code; 0 if no reply was sent
	Queued      int           `json:"queued,omitempty"`
	Resent      int           `json:"resent,omitempty"` // number of shards that already had the message
	Waited      time.Duration `json:"waited,omitempty"` // time spent in the queue
	Reason      string        `json:"err,omitempty"`
	Reply       string        `json:"reason,omitempty"`  // text of the SMTP reply, if that explains the failure
	Verdict     string        `json:"verdict,omitempty"` // whether the message is spam, and why
	Rules       string        `json:"rules,omitempty"`   // the mail rules that matched, unless Reason names them

	Via string `json:"via,omitempty"`      // the alias or account that forwards the message
	TLS string `json:"security,omitempty"` // how an outbound connection was protected

	Route string `json:"route,omitempty"` // the route of the client, or of an outbound attempt

	// The remaining fields describe outbound mail.
	Outcome string    `json:"outcome,omitempty"` // result of an attempt, such as "sent", "put off" or "refused"
	Try     int       `json:"try,omitempty"`     // attempt number, starting at 1
	Until   time.Time `json:"until,omitzero"`    // earliest time of the next attempt
	Said    string    `json:"reply,omitempty"`   // the remote server's reply
	Action  string    `json:"action,omitempty"`  // action in a DSN, such as "failed" or "delayed"
	About   int       `json:"about,omitempty"`   // number of recipients in a DSN
}

// Recipients lists the recipients in a log line. Lines about the queue store a count under the same
// key; that decodes as an empty list.
type Recipients []Recipient

// A Recipient is an address and its outcome in a log line. The outcome is a reply code, "queued",
// or empty.
type Recipient struct {
	Address string `json:"address"`
	Outcome string `json:"outcome,omitempty"`
}

// recipientPattern matches one recipient in a line that lists several.
var recipientPattern = regexp.MustCompile(`<(.*?)>=(\S+)(?: |$)`)

// UnmarshalJSON implements json.Unmarshaler. It accepts both the format of log lines and the output
// of json.Marshal.
func (r *Recipients) UnmarshalJSON(b []byte) error {
	switch b[0] {
	case '[':
		return json.Unmarshal(b, (*[]Recipient)(r))
	case '"':
		var text string
		if err := json.Unmarshal(b, &text); err != nil {
			return err
		}
		for _, m := range recipientPattern.FindAllStringSubmatch(text, -1) {
			*r = append(*r, Recipient{m[1], m[2]})
		}
		if len(*r) == 0 && text != "" {
			*r = Recipients{{Address: text}}
		}
	}
	return nil
}

// A Query selects entries. Fields with zero values do not restrict the result, except for Limit.
type Query struct {
	// Name is a sender or recipient address, a Message-ID with or without angle brackets, or a
	// transaction or delivery ID.
	Name string `json:"name,omitempty"`

	// Also lists further names to match: the aliases that expand to the address in Name, or a
	// domain with a leading @, which matches all of its addresses. Earlier versions ignore this field.
	Also []string `json:"also,omitempty"`

	// Deliveries selects the follow-up entries for these delivery IDs: the entries that a search
	// for Name does not find.
	Deliveries []string `json:"deliveries,omitempty"`

	// Domains selects only what concerns these local domains. Earlier versions ignore this field.
	Domains []string `json:"domains,omitempty"`

	// PendingUntil has, for those of Domains that are or were pending, a time by which that has ended.
	PendingUntil map[string]time.Time `json:"pending_until,omitempty"`

	// Event selects only the entries of this event. Earlier versions ignore this field.
	Event string `json:"event,omitempty"`

	Since time.Time `json:"since,omitzero"` // inclusive
	Until time.Time `json:"until,omitzero"` // exclusive
	Limit int       `json:"limit"`          // maximum number of entries; the newest are returned
}

// A matcher is a Query prepared for matching many lines.
type matcher struct {
	Query
	names       []string        // Name and Also, normalized by Fold
	domains     []string        // the names that start with @, without it
	needle      []byte          // prefilter: a prefix of the normalized Name
	event       []byte          // prefilter: Event
	users       map[string]bool // prefilter: the local parts of names, without +detail
	noPrefilter bool            // a name may be escaped in the log, so the prefilter cannot be used
	deliveries  map[string]bool // the set of Deliveries
	lower       []byte          // reused by toLower
}

// A name that is too long for the log is truncated and ends in truncationMark. At least
// minKeptBytes of it are kept.
const (
	truncationMark = "…"
	minKeptBytes   = 100
)

func newMatcher(q Query) *matcher {
	m := &matcher{Query: q, event: []byte(q.Event), users: make(map[string]bool), deliveries: make(map[string]bool, len(q.Deliveries))}
	for _, id := range q.Deliveries {
		m.deliveries[id] = true
	}
	if q.Name == "" {
		return m
	}
	for _, name := range append([]string{q.Name}, q.Also...) {
		name = Fold(name)
		m.names = append(m.names, name)
		if domain, ok := strings.CutPrefix(name, "@"); ok {
			m.domains = append(m.domains, domain)
			m.noPrefilter = m.noPrefilter || strings.Contains(domain, "xn--") // the log may have the Unicode form
			continue
		}
		m.noPrefilter = m.noPrefilter || strings.ContainsAny(name, "\"\\<> ")
		if local, _, ok := strings.Cut(withoutDetail(name), "@"); ok {
			m.users[local] = true
		}
	}
	m.needle = []byte(strings.ToValidUTF8(m.names[0][:min(len(m.names[0]), minKeptBytes)], ""))
	return m
}

// mayMatch is a prefilter that reports whether a line may contain one of the names. Its cost does
// not depend on the number of addresses.
func (m *matcher) mayMatch(line []byte) bool {
	if m.noPrefilter || m.Name == "" {
		return true
	}
	line = m.toLower(line)
	if bytes.Contains(line, m.needle) || slices.ContainsFunc(m.domains, func(d string) bool { return bytes.Contains(line, []byte(d)) }) {
		return true
	}
	for {
		at := bytes.IndexByte(line, '@')
		if at < 0 {
			return false
		}
		local := line[bytes.LastIndexAny(line[:at], "\"<> ")+1 : at]
		if base, _, detailed := bytes.Cut(local, []byte{'+'}); detailed && len(base) > 0 {
			local = base
		}
		if m.users[string(local)] {
			return true
		}
		line = line[at+1:]
	}
}

// toLower is like bytes.ToLower, but does not allocate for ASCII. The result is valid until the next call.
func (m *matcher) toLower(line []byte) []byte {
	m.lower = append(m.lower[:0], line...)
	lower := m.lower
	for i, c := range lower {
		if c >= utf8.RuneSelf {
			return bytes.ToLower(line)
		}
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	return lower
}

// mayBeInPeriod is a prefilter that reads only the time, which slog writes first.
func (m *matcher) mayBeInPeriod(line []byte) bool {
	if m.Since.IsZero() && m.Until.IsZero() {
		return true
	}
	rest, found := bytes.CutPrefix(line, []byte(`{"time":"`))
	text, _, _ := bytes.Cut(rest, []byte{'"'})
	var t time.Time
	return !found || t.UnmarshalText(text) != nil || m.inPeriod(t)
}

func (m *matcher) inPeriod(t time.Time) bool {
	return !t.Before(m.Since) && (m.Until.IsZero() || t.Before(m.Until))
}

// Fold normalizes a name for comparison. It removes angle brackets, converts to lower case, and
// converts an address's domain to its ASCII (xn--) form.
func Fold(name string) string {
	name = strings.ToLower(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(name), "<"), ">"))
	at := strings.LastIndexByte(name, '@') + 1
	if at == 0 || !directory.International(name[at:]) || strings.HasSuffix(name, truncationMark) {
		return name
	}
	if ascii, err := idna.Lookup.ToASCII(name[at:]); err == nil {
		return name[:at] + ascii
	}
	return name
}

// entry parses a line and reports whether it matches the query.
func (m *matcher) entry(line []byte) (_ Entry, wanted bool) {
	if !bytes.Contains(line, m.event) || !m.mayBeInPeriod(line) {
		return Entry{}, false
	}
	if len(m.deliveries) > 0 {
		if !m.deliveries[string(deliveryID(line))] {
			return Entry{}, false
		}
	} else if !m.mayMatch(line) {
		return Entry{}, false
	}
	var e Entry // declared after the prefilters, because it escapes to the heap
	if json.Unmarshal(line, &e) != nil || e.Time.IsZero() || m.Event != "" && e.Event != m.Event {
		return e, false
	}
	if !m.inPeriod(e.Time) {
		return e, false
	}
	if len(m.Domains) > 0 && !restrict(&e, m.visibleDomains(&e)) { // first, so that a search cannot match what is removed
		return e, false
	}
	if len(m.deliveries) > 0 {
		return e, e.Transaction == "" && (m.Name == "" || !m.matchesEntry(&e)) // skip entries that a search by name finds
	}
	return e, m.Name == "" || m.matchesEntry(&e)
}

// deliveryID extracts the delivery ID from a line without parsing all of it.
func deliveryID(line []byte) []byte {
	_, rest, _ := bytes.Cut(line, []byte(`"delivery":"`))
	id, _, _ := bytes.Cut(rest, []byte{'"'})
	return id
}

// matchesEntry reports whether any field of e matches one of the names.
func (m *matcher) matchesEntry(e *Entry) bool {
	return m.matchesAddress(e.From) || m.matchesAddress(e.User) || m.matchesAddress(e.Via) || m.matchesName(e.MessageID) || m.matchesName(e.Transaction) || m.matchesName(e.Delivery) ||
		slices.ContainsFunc(e.To, func(r Recipient) bool { return m.matchesAddress(r.Address) })
}

func (m *matcher) matchesAddress(address string) bool {
	return m.matchesName(address) || len(m.domains) > 0 && InDomains(address, m.domains)
}

func (m *matcher) matchesName(name string) bool {
	name = Fold(name)
	start, cut := strings.CutSuffix(name, truncationMark)
	return slices.ContainsFunc(m.names, func(wanted string) bool {
		return name == wanted || withoutDetail(name) == wanted || cut && strings.HasPrefix(wanted, start)
	})
}

// withoutDetail strips the +detail part from an address, turning alice+shop@example.org into
// alice@example.org.
func withoutDetail(name string) string {
	local, domain, ok := strings.Cut(name, "@")
	if base, _, detailed := strings.Cut(local, "+"); ok && detailed && base != "" {
		return base + "@" + domain
	}
	return name
}
