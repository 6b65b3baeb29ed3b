package delivery

import (
	"bytes"
	"io"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/submitter"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// freeHeader is how many bytes of a captured header the base reservation of a message covers.
const freeHeader = 8 << 10

// A headerCapture keeps the header of a message as it is read, because an upload cannot be read back.
type headerCapture struct {
	admission *mailbox.Admission
	header    []byte
	done      bool
}

// captureHeader returns nil unless a rule needs the header.
func (c *RuleCheck) captureHeader() *headerCapture {
	if c == nil || !c.check.NeedsHeader() {
		return nil
	}
	return new(headerCapture)
}

// tee returns a reader for data that fills h, which may be nil. e.Admission must be set.
func (h *headerCapture) tee(e *Envelope, data io.Reader) io.Reader {
	if h == nil {
		return data
	}
	h.admission = e.Admission
	h.header = slices.Clip(e.Header)
	return io.TeeReader(data, h)
}

func (h *headerCapture) Write(p []byte) (int, error) {
	const end = "\n\r\n"
	if h.done || len(h.header) >= mailrule.MaxHeader {
		return len(p), nil
	}
	part := p[:min(len(p), mailrule.MaxHeader-len(h.header))]
	if i := bytes.Index(part, []byte(end)); i >= 0 {
		part = part[:i+len(end)]
	}
	if len(h.header)+len(part) > freeHeader {
		if err := h.admission.Extend(2 * int64(len(part))); err != nil { // append needs spare capacity
			return 0, err
		}
	}
	searched := max(0, len(h.header)-len(end))
	h.header = append(h.header, part...)
	h.done = bytes.Contains(h.header[searched:], []byte(end))
	return len(p), nil
}

// apply applies the rules to a message that has been read. It records in p and in a copy of e.Recipients what
// goes to Junk. It must be called before addFields.
func (c *RuleCheck) apply(e *Envelope, p *plan, m mailrule.Message) error {
	if c.relayed {
		if all, err := c.junkRecipients(e, p); all || err != nil {
			return err
		}
	}
	m.Incoming = slices.ContainsFunc(e.Recipients, func(r Recipient) bool { return r.externalDomain == "" })
	m.External = slices.ContainsFunc(e.Recipients, func(r Recipient) bool { return r.externalDomain != "" })
	rule := c.check.Message(m)
	switch {
	case rule == nil || rule.Action == mailrule.Allow:
		return nil
	case rule.Action == mailrule.Reject && !c.relayed:
		return rejection(rule)
	}
	p.fields = p.junkFields(e, rule.Name)
	if !p.queueAll {
		return nil
	}
	for i := range p.parts[0].outgoing.Recipients {
		if a := &p.parts[0].outgoing.Recipients[i]; delivers(c.dir, a.Domain) {
			markJunk(a)
		}
	}
	return nil
}

// markJunk records that a rule files the copy of a local recipient in Junk when it leaves the outbound queue.
// Only a forward has stored fields, so the mark is a Cause that no forward has, and lacks the rule's name.
func markJunk(a *storage.Addressee) { a.Forward.Cause.Kept = true }

func isMarkedJunk(r storage.OutgoingRecipient) bool { return !r.Forwarded() && r.Forward.Cause.Kept }

// queuedJunkFields is like junkFields for recipients that markJunk has marked.
func queuedJunkFields(m *storage.OutgoingMessage, fields []byte) []byte {
	d := inbound.Decision{Spam: true, Reason: inbound.ReasonRule, Authenticated: submitter.RelayDomain(m.Key) == ""}
	return submitter.Replace(d.Field(inbound.MaxSpamField), submitter.Parse(fields))
}

// ruleMessage describes a message to the rules, given the cluster-wide spam decision. h may be nil.
func ruleMessage(summary *message.Summary, h *headerCapture, d inbound.Decision) mailrule.Message {
	m := mailrule.Message{Summary: summary}
	if h != nil {
		m.Header = h.header
	}
	if d.Spam {
		m.Spam = string(d.Reason)
	}
	return m
}

// junkRecipients applies the rules on recipients to relayed mail, whose real client may be known only from its
// header. It reports whether they reject all recipients.
func (c *RuleCheck) junkRecipients(e *Envelope, p *plan) (all bool, _ error) {
	e.Recipients = slices.Clone(e.Recipients)
	rejected := 0
	for i := range e.Recipients {
		r := &e.Recipients[i]
		to, err := RuleRecipient(c.dir, c.origin, r.Address)
		if err != nil {
			return false, err
		}
		if rule := c.check.Recipient(to); rejection(rule) != nil {
			r.junk = &ruleJunk{rule: rule.Name, fields: p.junkFields(e, rule.Name)}
			rejected++
		}
	}
	if rejected == len(e.Recipients) {
		p.fields = e.Recipients[0].junk.fields
	}
	p.junked = junkedAccounts(e.Recipients)
	return rejected == len(e.Recipients), nil
}

// junkedAccounts returns the value for plan.junked.
func junkedAccounts(rcpts []Recipient) map[covey.AccountID][]byte {
	if !slices.ContainsFunc(rcpts, func(r Recipient) bool { return r.junk != nil }) {
		return nil
	}
	junked := make(map[covey.AccountID][]byte)
	for _, r := range rcpts {
		for _, t := range r.Targets {
			switch _, seen := junked[t.ID]; {
			case r.junk == nil:
				junked[t.ID] = nil // as after a rejection, the other address delivers the message
			case !seen:
				junked[t.ID] = r.junk.fields
			}
		}
	}
	return junked
}

// A ruleJunk says why one recipient's copies of relayed mail go to Junk.
type ruleJunk struct {
	rule   string
	fields []byte // in place of plan.fields
}

// junkFields returns p.fields with the decision of a rule.
func (p *plan) junkFields(e *Envelope, rule string) []byte {
	v := inbound.Verdict{Authenticated: e.Submission != nil && !e.Submission.relayed}
	if p.verdict != nil {
		v = *p.verdict
	}
	v.Rule = rule
	return submitter.Replace(v.Fields(p.maxFields(e.Recipients)), submitter.Parse(p.fields))
}

// fieldsFor returns the last fields of an account's prefix.
func (p *plan) fieldsFor(id covey.AccountID) []byte {
	if fields := p.junked[id]; fields != nil {
		return fields
	}
	return p.fields
}

// queuedFields returns the fields for an entry of the cross-shard queue, which has one set for all its accounts.
// It reports false if they differ, so that the sender has to retry. That would not help a list that needs
// several batches, which then gets the fields of the other recipients.
func (p *plan) queuedFields(rest []storage.Rest) ([]byte, bool) {
	if p.junked == nil || len(rest) == 0 {
		return p.fields, true
	}
	first := p.fieldsFor(rest[0].Account)
	isJunk := func(r storage.Rest) bool { return p.junked[r.Account] != nil }
	if !slices.ContainsFunc(rest, func(r storage.Rest) bool { return isJunk(r) != isJunk(rest[0]) }) {
		return first, true
	}
	return p.fields, slices.ContainsFunc(p.parts, func(d part) bool { return d.err == errMoreBatches })
}
