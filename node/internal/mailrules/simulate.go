package mailrules

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/migrate/mailfile"
	"github.com/covey-mail/covey/node/admin"
)

// Limits on a test.
const (
	maxMessage    = 5 << 20 // bytes; in base64, this fits in admin.MaxRequest
	maxRecipients = 100
)

// accepted is the outcome for a message that is neither rejected nor filed in Junk.
const accepted = "accept"

var (
	fieldStart = regexp.MustCompile(`^[!-9;-~]+[ \t]*:`) // RFC 5322 sections 2.2 and 4.5
	nextInMbox = regexp.MustCompile(`\n\r?\nFrom .*\n[!-9;-~]+:`)
	returnPath = regexp.MustCompile(`(?im)^Return-Path:\s*(<[^>]*>|\S+@\S+)`)
)

// Test reports what the rules would do with a message that arrives by SMTP. It counts no matches.
func (s *Service) Test(ctx context.Context, q admin.RuleQuery) (admin.RuleResult, error) {
	if len(q.To) > maxRecipients {
		return admin.RuleResult{}, covey.Errorf(covey.Limit, "a test can have at most %d recipients", maxRecipients)
	}
	m, err := readMessage(q)
	if err != nil {
		return admin.RuleResult{}, err
	}
	origin, err := s.origin(ctx, q, m)
	if err != nil {
		return admin.RuleResult{}, err
	}
	sim := simulation{table: s.rules.Table(), origin: origin, message: m, matches: []admin.RuleMatch{}}
	for _, text := range q.To {
		to, err := covey.ParseAddress(text)
		if err != nil {
			return admin.RuleResult{}, fmt.Errorf("recipient: %w", err)
		}
		recipient, err := delivery.RuleRecipient(s.cfg.Directory, origin, to)
		if err != nil {
			return admin.RuleResult{}, err
		}
		if !recipient.Local && q.Account == "" {
			return admin.RuleResult{}, covey.Errorf(covey.Invalid, "only an account can send to %s, which is not local; specify one with --account", to)
		}
		sim.addRecipient(text, recipient)
	}
	if len(q.To) == 0 {
		anyone := covey.Address{Local: "unknown", Domain: "recipient.invalid"} // for patterns such as *
		sim.addRecipient("", mailrule.Recipient{Addresses: []covey.Address{anyone}, Local: true})
	}
	outcome := sim.finish()
	return admin.RuleResult{Outcome: outcome, Matches: sim.matches}, nil
}

// A simulation is one transaction. Each step has its own Check, which reports a rule only once.
type simulation struct {
	table        *mailrule.Table
	origin       mailrule.Origin
	message      mailrule.Message
	hasRecipient bool // one has been accepted
	matches      []admin.RuleMatch
}

func (s *simulation) addRecipient(name string, to mailrule.Recipient) {
	check := s.table.Begin(s.origin, nil)
	rule := check.Recipient(to)
	s.record(check, name)
	if rule == nil || rule.Action == mailrule.Allow {
		s.hasRecipient = true
		s.message.Incoming = s.message.Incoming || to.Local
		s.message.External = s.message.External || !to.Local
	}
}

// finish returns the outcome.
func (s *simulation) finish() string {
	if !s.hasRecipient {
		return string(mailrule.Reject)
	}
	check := s.table.Begin(s.origin, nil)
	rule := check.Message(s.message)
	s.record(check, "")
	if rule == nil || rule.Action == mailrule.Allow {
		return accepted
	}
	return string(rule.Action)
}

func (s *simulation) record(check *mailrule.Check, recipient string) {
	for _, r := range check.Matched() {
		match := admin.RuleMatch{Rule: r.Name, Recipient: recipient, Action: string(r.Action), Text: r.Text, LogOnly: r.LogOnly}
		if !slices.Contains(s.matches, match) {
			s.matches = append(s.matches, match)
		}
	}
}

// readMessage converts a saved message to the form in which SMTP carries it. A query without one gets an
// empty message, because a rule that files in Junk waits for the message even if it needs only the envelope.
func readMessage(q admin.RuleQuery) (m mailrule.Message, err error) {
	m.Spam = strings.ToLower(q.Spam)
	if m.Spam != "" && !slices.Contains(spamReasons(), m.Spam) {
		return m, errSpamReason(q.Spam)
	}
	if len(q.Message) > maxMessage {
		return m, covey.Errorf(covey.Limit, "a test message can have at most %d MiB", maxMessage>>20)
	}
	text := bytes.TrimLeft(q.Message, "\ufeff\r\n")
	if bytes.HasPrefix(text, []byte("From ")) && !fieldStart.Match(text) { // mbox
		_, text, _ = bytes.Cut(text, []byte("\n"))
		if nextInMbox.Match(text) {
			return m, covey.Errorf(covey.Invalid, "the mbox file has several messages; save one of them as an .eml file")
		}
	}
	if len(q.Message) > 0 && !fieldStart.Match(text) {
		return m, covey.Errorf(covey.Invalid, "the message does not start with a header field; save its source as an .eml file")
	}
	if m.Header, err = io.ReadAll(mailfile.CRLF(bufio.NewReader(bytes.NewReader(text)))); err != nil {
		return m, err
	}
	if len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
		m.Header = append(m.Header, "\r\n"...)
	}
	m.Summary, err = message.Parse(bytes.NewReader(m.Header))
	return m, err
}

func (s *Service) origin(ctx context.Context, q admin.RuleQuery, m mailrule.Message) (o mailrule.Origin, err error) {
	o = mailrule.Origin{HELO: q.HELO, SMTP: true, TLS: q.TLS}
	if q.Client != "" {
		if o.Client, err = netip.ParseAddr(q.Client); err != nil {
			return o, covey.Errorf(covey.Invalid, "client %.80q is not an IP address", q.Client)
		}
	}
	fallback := covey.Address{Local: "unknown", Domain: "sender.invalid"} // the zero Address would be a bounce
	if q.Account != "" {
		address, err := covey.ParseAddress(q.Account)
		if err != nil {
			return o, fmt.Errorf("account: %w", err)
		}
		account, err := s.cfg.Directory.Lookup(ctx, address)
		if err != nil {
			return o, err
		}
		o.Accounts = []covey.Address{account.Address}
		fallback = account.Address
	}
	if q.From == "" {
		o.Sender = headerSender(m, fallback)
	} else if o.Sender, err = parseSender(q.From); err != nil {
		return o, fmt.Errorf("sender: %w", err)
	}
	return o, nil
}

// headerSender returns the first valid address of Return-Path, From and fallback.
func headerSender(m mailrule.Message, fallback covey.Address) covey.Address {
	if field := returnPath.FindSubmatch(m.Header[:m.Summary.HeaderSize()]); field != nil {
		if sender, err := parseSender(string(field[1])); err == nil {
			return sender
		}
	}
	return cmp.Or(m.Summary.Author(), fallback)
}

func parseSender(text string) (covey.Address, error) {
	if text == mailrule.NullSender {
		return covey.Address{}, nil
	}
	return covey.ParseSender(strings.Trim(text, "<>"))
}
