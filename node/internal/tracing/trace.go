package tracing

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/maillog"
)

// Limits of a trace query.
const (
	defaultTraceEntries = 1000 // entries
	maxTraceEntries     = 10_000
	traceTimeout        = 20 * time.Second // for all nodes to search their logs
)

// Trace searches the mail logs of all nodes and returns the matching entries in time order.
func (s *Service) Trace(ctx context.Context, r admin.TraceRequest) (admin.TraceAnswer, error) {
	if r.Limit < 0 || r.Limit > maxTraceEntries {
		return admin.TraceAnswer{}, covey.Errorf(covey.Invalid, "limit %d is out of range: the maximum is %d", r.Limit, maxTraceEntries)
	}
	r.Limit = cmp.Or(r.Limit, defaultTraceEntries)
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()
	q := maillog.Query{Name: r.Name, Since: r.Since, Until: r.Until, Limit: r.Limit, Domains: r.Domains, Event: r.Event}
	q.PendingUntil = s.pendingUntil(r.Domains)
	// For an address in another domain, the result would show which aliases deliver to it.
	if len(r.Domains) == 0 || maillog.InDomains(strings.Trim(r.Name, "<> "), r.Domains) {
		q.Also = s.aliasNames(r.Name)
	}
	if domain := tracedDomain(r.Name); domain != "" {
		if err := feature.DomainTrace.Require(s.cfg.Directory.Level()); err != nil { // an older node would report no mail
			return admin.TraceAnswer{}, err
		}
		q.Also = s.domainNames(domain, r.Domains)
	}
	result := s.searchLogs(ctx, q)
	q.Deliveries = result.acceptedDeliveries()
	if r.Name != "" && len(q.Deliveries) > 0 {
		if result.complete.After(q.Since) { // older entries are dropped below, so their files need not be read
			q.Since = result.complete
		}
		later := s.searchLogs(ctx, q)
		result.Entries = append(result.Entries, dropOtherRecipients(later.Entries, result.Entries, append([]string{r.Name}, q.Also...))...)
		result.More = result.More || later.More
		result.limitTo(later.complete)
	}
	// The next page starts at the oldest entry, so entries from before a gap would make callers skip the gap.
	result.Entries = slices.DeleteFunc(result.Entries, func(e admin.Traced) bool { return e.Time.Before(result.complete) })
	slices.SortStableFunc(result.Entries, func(a, b admin.Traced) int { return a.Time.Compare(b.Time) })
	result.Entries = dropRepeatedDecisions(result.Entries)
	if r.Event != "" { // older nodes send all events
		result.Entries = slices.DeleteFunc(result.Entries, func(e admin.Traced) bool { return e.Event != r.Event })
	}
	if excess := len(result.Entries) - r.Limit; excess > 0 {
		result.Entries = result.Entries[excess:]
		result.More = true
	}
	return result.TraceAnswer, nil
}

// tracedDomain returns the domain that a name such as example.org or @example.org stands for, or "".
func tracedDomain(name string) string {
	name, marked := strings.CutPrefix(strings.TrimSpace(name), "@")
	if domain, err := covey.ParseDomain(name); err == nil && (marked || strings.Contains(domain, ".")) {
		return domain
	}
	return ""
}

// domainNames returns a domain and its domain aliases in the form of maillog.Query.Also. A caller who is
// limited to other domains must not learn the aliases.
func (s *Service) domainNames(domain string, visible []string) []string {
	names := []string{"@" + domain}
	if len(visible) == 0 || maillog.InDomains(names[0], visible) {
		for _, alias := range s.cfg.Directory.DomainAliases(domain) {
			names = append(names, "@"+alias)
		}
	}
	return names
}

// isFilterEvent reports whether an event says what a recipient's script or filters did.
func isFilterEvent(event string) bool {
	switch event {
	case fixedtext.Filed, fixedtext.Discarded, fixedtext.Redirected, fixedtext.ScriptRejected, fixedtext.ScriptFailed:
		return true
	}
	return false
}

// dropRepeatedDecisions keeps only the first of identical decisions about spam or by filters. A
// shard's leader logs one each time that a delivery is proposed.
func dropRepeatedDecisions(entries []admin.Traced) []admin.Traced {
	type decision struct{ delivery, event, verdict, reason, via, to string }
	seen := make(map[decision]bool)
	return slices.DeleteFunc(entries, func(e admin.Traced) bool {
		if e.Event != fixedtext.SpamDecision && !isFilterEvent(e.Event) || len(e.To) == 0 {
			return false
		}
		d := decision{e.Delivery, e.Event, e.Verdict, e.Reason, e.Via, e.To[0].Address}
		repeated := seen[d]
		seen[d] = true
		return repeated
	})
}

// aliasNames returns the aliases that currently deliver to an address.
func (s *Service) aliasNames(name string) (names []string) {
	to, err := covey.ParseAddress(strings.Trim(name, "<> "))
	if err != nil || !s.cfg.Directory.Local(to.Domain) {
		return nil
	}
	list, _ := s.cfg.Directory.LeadingTo(to) // on error, search without aliases
	if a, err := s.cfg.Directory.StoredCredentials(to); err == nil && !a.Disabled {
		everyone, _ := s.cfg.Directory.AutomaticLists(a.Account)
		list = append(list, everyone...)
	}
	for _, a := range list {
		if a.Local != "" {
			names = append(names, a.String())
		}
	}
	for _, domain := range s.cfg.Directory.DomainAliases(to.Domain) {
		names = append(names, covey.Address{Local: to.Local, Domain: domain}.String())
	}
	return names
}

// A traceResult collects the entries from all nodes.
type traceResult struct {
	admin.TraceAnswer
	complete time.Time // no node has omitted entries after this time
}

// limitTo records that entries before t may be missing.
func (r *traceResult) limitTo(t time.Time) {
	if t.After(r.complete) {
		r.complete = t
	}
}

func (r *traceResult) add(id covey.NodeID, t traceReply, hidden func(*maillog.Entry) bool) {
	r.More = r.More || t.More
	if t.More && len(t.Entries) > 0 {
		r.limitTo(slices.MinFunc(t.Entries, func(a, b maillog.Entry) int { return a.Time.Compare(b.Time) }).Time)
	}
	for i := range t.Entries {
		if !hidden(&t.Entries[i]) {
			r.Entries = append(r.Entries, describeEntry(id, &t.Entries[i]))
		}
	}
}

// acceptedDeliveries returns the IDs of the deliveries that may have follow-up entries. These come from a
// shard's queue (whose entries do not name recipients) or from outbound attempts.
func (r *traceResult) acceptedDeliveries() (ids []string) {
	for _, e := range r.Entries {
		if e.Transaction != "" && e.Delivery != "" && (e.Queued > 0 || e.Code < 300) {
			ids = append(ids, e.Delivery)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// dropOtherRecipients filters the follow-up entries of a trace. If the trace is for one recipient of a
// delivery, it drops that delivery's outbound attempts and filter events, which concern the other recipients.
func dropOtherRecipients(later, first []admin.Traced, names []string) []admin.Traced {
	for i, name := range names {
		names[i] = maillog.Fold(name)
	}
	others := make(map[string]bool) // deliveries that have one of the names as a recipient
	for _, e := range first {
		if slices.ContainsFunc(e.To, func(r admin.TracedRecipient) bool {
			return slices.Contains(names, maillog.Fold(r.Address)) || slices.Contains(names, maillog.Fold("@"+naming.DomainOf(r.Address)))
		}) {
			others[e.Delivery] = true
		}
	}
	return slices.DeleteFunc(later, func(e admin.Traced) bool {
		return (e.Event == fixedtext.Outbound || isFilterEvent(e.Event)) && others[e.Delivery]
	})
}

func describeEntry(id covey.NodeID, e *maillog.Entry) admin.Traced {
	to := make([]admin.TracedRecipient, len(e.To))
	for i, r := range e.To {
		to[i] = admin.TracedRecipient(r)
	}
	t := admin.Traced{
		Time:        e.Time,
		Node:        id.String(),
		Event:       e.Event,
		Transaction: e.Transaction,
		Delivery:    e.Delivery,
		MessageID:   e.MessageID,
		Subject:     e.Subject,
		Listener:    e.Listener,
		Remote:      e.Remote,
		Helo:        e.Helo,
		From:        e.From,
		User:        e.User,
		Via:         e.Via,
		Route:       e.Route,
		TLS:         e.TLS,
		To:          to,
		Recipients:  e.Named,
		Size:        e.Size,
		Code:        e.Code,
		Queued:      e.Queued,
		Resent:      e.Resent,
		Reason:      cmp.Or(e.Reason, e.Reply),
		Outcome:     cmp.Or(e.Outcome, e.Action),
		Try:         e.Try,
		Reply:       e.Said,
		About:       e.About,
		Verdict:     e.Verdict,
	}
	if t.Delivery == (covey.DeliveryID{}).String() { // earlier versions logged this for a rejected message
		t.Delivery = ""
	}
	switch { // front ends show the first of these that is set
	case e.Rules == "":
	case t.Reason != "":
		t.Reason += "; " + e.Rules
	case t.Verdict != "":
		t.Verdict += "; " + e.Rules
	default:
		t.Verdict = e.Rules
	}
	if !e.Until.IsZero() {
		t.Until = &e.Until
	}
	return t
}

// searchLogs searches the mail log of every node.
func (s *Service) searchLogs(ctx context.Context, q maillog.Query) *traceResult {
	replies, silent := peers.QueryAll(s.cfg.Peers, func(m directory.Node) (t traceReply, err error) {
		if m.ID != s.cfg.Self {
			return traceMethod.Call(ctx, s.cfg.Peers, m.ID, q)
		}
		t.Entries, t.More, err = s.cfg.Record.Search(ctx, q)
		return t, err
	})
	all := &traceResult{TraceAnswer: admin.TraceAnswer{Entries: []admin.Traced{}, Silent: silent}}
	for _, id := range slices.Sorted(maps.Keys(replies)) {
		if !s.cfg.SeesInternals(ctx) {
			hideInternalErrors(replies[id].Entries)
		}
		all.add(id, replies[id], func(e *maillog.Entry) bool { return s.ofFormerOwner(e, q.Domains) })
	}
	if !s.cfg.Directory.TraceSubjects() { // the log has those from when it was on
		for i := range all.Entries {
			all.Entries[i].Subject = ""
		}
	}
	return all
}

// ofFormerOwner reports whether an entry is about outbound mail of one of the domains that was queued
// before that domain was added. A forced removal leaves such mail, and its attempts continue.
func (s *Service) ofFormerOwner(e *maillog.Entry, domains []string) bool {
	sender := cmp.Or(e.Via, e.From)
	if e.Event == fixedtext.Report && len(e.To) > 0 {
		sender = e.To[0].Address
	}
	if e.Waited <= 0 || !maillog.InDomains(sender, domains) {
		return false
	}
	return e.Time.Add(-e.Waited).Before(s.cfg.Directory.DomainCreated(naming.DomainOf(sender)))
}

// hideInternalErrors keeps only the errors that concern the message itself: why it was rejected, or
// not forwarded. The others are failures of the server.
func hideInternalErrors(entries []maillog.Entry) {
	for i := range entries {
		if e := &entries[i]; e.Reason != "" && e.Code < 500 && e.Event != fixedtext.NotForwarded {
			e.Reason = cmp.Or(e.Reply, "an operator can see the cause")
		}
	}
}

// A traceReply holds one node's matching entries.
type traceReply struct {
	Entries []maillog.Entry `json:"entries"`
	More    bool            `json:"more"`
}

func (s *Service) serveTrace(ctx context.Context, q maillog.Query) (traceReply, error) {
	q.Limit = max(0, min(q.Limit, maxTraceEntries))
	entries, more, err := s.cfg.Record.Search(ctx, q)
	return traceReply{entries, more}, err
}
