package submission

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/compose"
)

// A CalendarMessage is an invitation, a cancellation or a response (RFC 6047).
type CalendarMessage struct {
	ID       string // unguessable, and at most 60 letters, digits and dots
	From     covey.Address
	FromName string
	To       []covey.Address
	Hidden   []covey.Address // those of To that the header must not show
	Date     time.Time
	Subject  string // one line
	Text     string
	Method   string
	Calendar []byte

	References string // optional message IDs, separated by spaces

	// ByAdministrator means that the account need not be allowed to send. The caller must have checked From.
	ByAdministrator bool
}

// SendCalendar sends a message without a draft or a copy in Sent, and returns the outcome for each of m.To.
// The account itself must own m.From, even if it has a Delegate. For five days, a message with the same ID and
// recipients is not delivered again.
func (s *Service) SendCalendar(ctx context.Context, account directory.Account, m CalendarMessage) []error {
	owner := account
	owner.Delegate = nil
	var senderErr error
	if !m.ByAdministrator {
		senderErr = CheckSender(ctx, s.cfg.Directory, &owner, m.From)
	}
	outcomes := make([]error, len(m.To))
	positions := make([]int, len(m.To))
	rcpts := Recipients{Resolver: s.cfg.Delivery, User: &account, From: m.From, Max: s.cfg.MaxRecipients}
	rcpts.Rules = delivery.BeginRules(s.cfg.Directory, delivery.RuleOrigin{Account: &account, Sender: m.From})
	for i, to := range m.To {
		outcomes[i] = senderErr
		if senderErr == nil {
			positions[i], outcomes[i] = rcpts.Add(ctx, to)
			s.cfg.logRejection(&rcpts, "", to, outcomes[i])
		}
	}
	if len(rcpts.List) == 0 {
		return outcomes
	}
	receipt, err := s.deliverCalendar(ctx, account, &m, &rcpts)
	for i := range outcomes {
		switch {
		case outcomes[i] != nil:
		case err != nil:
			outcomes[i] = err
		default:
			outcomes[i] = receipt.Outcomes[positions[i]]
		}
	}
	return outcomes
}

func (s *Service) deliverCalendar(ctx context.Context, account directory.Account, m *CalendarMessage, to *Recipients) (_ delivery.Receipt, err error) {
	data, utf8 := m.compose(to.List, s.cfg.Hostname)
	if int64(data.Len()) > s.cfg.MaxMessageBytes {
		return delivery.Receipt{}, covey.Errorf(covey.TooBig, "calendar message of %d bytes", data.Len())
	}
	now := s.cfg.Now()
	t := &transaction{id: NewID()}
	t.envelope = delivery.Envelope{
		From: m.From, Recipients: to.List, Rules: to.Rules, OneReply: true, Header: t.receivedField(s.cfg.Hostname, now),
		Submission: &delivery.Submission{Account: account, UTF8: utf8, Identity: m.ID},
	}
	t.receipt, err = s.cfg.Delivery.Deliver(ctx, t.envelope, data)
	failure := errors.Join(err, errors.Join(t.receipt.Outcomes...))
	s.Session(Client{Account: account}).logTransaction(ctx, t, now, failure)
	deferred := slices.ContainsFunc(t.receipt.Outcomes, func(err error) bool { return err != nil && covey.KindOf(err).Temporary() })
	if err == nil && !deferred {
		s.cfg.Delivery.ReplyLost(t.receipt) // never confirmed, because a former leader may still repeat it
	}
	return t.receipt, err
}

// compose writes the calendar as the last alternative, which is where Outlook looks for it.
func (m *CalendarMessage) compose(rcpts []delivery.Recipient, hostname string) (data *bytes.Buffer, utf8 bool) {
	from, utf8 := headerAddress(addrlist.Entry{Name: m.FromName, Address: m.From})
	var to []string
	for _, r := range rcpts {
		text, needsUTF8 := headerAddress(addrlist.Entry{Address: r.Address})
		if !slices.ContainsFunc(m.Hidden, r.Is) {
			to = append(to, text)
		}
		utf8 = utf8 || needsUTF8
	}
	data = new(bytes.Buffer)
	w := compose.NewWriter(data)
	w.Field("From", from)
	w.Field("To", cmp.Or(strings.Join(to, ", "), "undisclosed-recipients:;"))
	w.Field("Subject", compose.EncodeText(m.Subject))
	w.Field("Date", m.Date.Format(time.RFC1123Z))
	w.Field("Message-ID", "<"+m.ID+"@"+hostname+">")
	if ids := cleanIDs(m.References); ids != "" {
		w.Field("References", ids)
	}
	w.Field("MIME-Version", "1.0")
	boundary := filesBoundary(m.ID)
	w.Multipart("multipart/alternative", boundary)
	w.Text("text/plain; format=flowed", compose.Flow(m.Text, maxTextPart))
	w.NextPart(boundary)
	w.Text("text/calendar; method="+m.Method, strings.NewReplacer("\r\n", "\r\n", "\n", "\r\n").Replace(string(m.Calendar)))
	w.EndMultipart(boundary)
	_ = w.Flush() // a Buffer does not fail
	return data, utf8
}
