package delivery

import (
	"bytes"
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage"
)

// maxJournalMembers limits the addresses of list members in the journal entries of one message, in bytes.
const maxJournalMembers = 256 << 10

// A journalPlan collects the journal entries of one message, one for each journaled domain.
type journalPlan struct {
	routes      *routing.Table
	from        string
	entries     []storage.Addressee
	byDomain    map[string]*storage.Journal // by spelling; nil for a domain without a journal
	senders     []*storage.Journal          // these list the recipients in all domains
	memberBytes int
}

// newJournalPlan returns nil if no domain is journaled.
func newJournalPlan(cfg *Config, from string) *journalPlan {
	if cfg.Forward == nil {
		return nil
	}
	routes := cfg.Forward.Directory.Routes()
	if !routes.Has(routing.Journal) {
		return nil
	}
	return &journalPlan{routes: routes, from: from, byDomain: make(map[string]*storage.Journal)}
}

// entry returns the entry of a domain, which it creates if necessary, or nil if the domain has no journal.
func (p *journalPlan) entry(domain string) *storage.Journal {
	if j, seen := p.byDomain[domain]; seen {
		return j
	}
	route, ok := p.routes.ForDomain(routing.Journal, domain)
	if !ok {
		p.byDomain[domain] = nil
		return nil
	}
	j := p.byDomain[route.Match]
	if j == nil {
		j = &storage.Journal{Domain: route.Match, Archive: route.Account, Sender: p.from, Spellings: []string{route.Match}}
		p.byDomain[route.Match] = j
		p.entries = append(p.entries, storage.Addressee{
			Address: route.Archive.String(), Domain: storage.JournalPrefix + route.Match, Notify: NotifyNever, Forward: storage.Forward{Journal: j},
		})
	}
	if domain != route.Match {
		j.Spellings = append(j.Spellings, domain)
		p.byDomain[domain] = j
	}
	return j
}

// addSender records that a domain sends the message. It must precede addRecipient.
func (p *journalPlan) addSender(domain string) {
	if j := p.entry(domain); j != nil && !slices.Contains(p.senders, j) {
		p.senders = append(p.senders, j)
	}
}

// addRecipient lists an address for its own domain and the sender's, and each member for its own domain.
func (p *journalPlan) addRecipient(r *Recipient) {
	addressed := p.senders
	if r.externalDomain == "" { // a pending domain can have a journal, which must not get the mail for its MX
		if j := p.entry(r.Address.Domain); j != nil && !slices.Contains(addressed, j) {
			addressed = append(slices.Clip(addressed), j)
		}
	}
	for _, j := range addressed {
		j.Recipients = append(j.Recipients, storage.JournalRecipient{Address: r.Address.String()})
	}
	seen := map[covey.Address]bool{r.Address.Key(): true}
	for _, member := range r.localAddresses() {
		j := p.entry(member.Domain)
		if j == nil || seen[member.Key()] {
			continue
		}
		seen[member.Key()] = true
		address := member.String()
		p.memberBytes += len(address)
		last := len(j.Recipients) - 1
		switch {
		case p.memberBytes > maxJournalMembers && last >= 0:
			j.Recipients[last].Omitted++
		case slices.Contains(addressed, j):
			j.Recipients[last].Members = append(j.Recipients[last].Members, address)
		default: // the list belongs to another domain
			j.Recipients = append(j.Recipients, storage.JournalRecipient{Address: address})
		}
	}
}

// addAddress is like addRecipient for an address that needs no expansion.
func (p *journalPlan) addAddress(address string) {
	if to, err := covey.ParseSender(address); err == nil {
		p.addRecipient(&Recipient{Address: to})
	}
}

// localAddresses returns the addresses that receive or forward r's mail. It may repeat some.
func (r *Recipient) localAddresses() (list []covey.Address) {
	if r.direct != nil {
		for _, t := range r.direct.Accounts {
			list = append(list, t.Address)
		}
	}
	if !r.fallback {
		for _, t := range r.Targets {
			list = append(list, t.Address)
		}
	}
	for _, f := range r.forwards {
		list = append(list, f.Via)
	}
	return list
}

// journalOf returns the journal entries of a transaction.
func journalOf(cfg *Config, e *Envelope, transaction *plan) []storage.Addressee {
	p := newJournalPlan(cfg, transaction.from)
	if p == nil {
		return nil
	}
	if e.Submission != nil {
		p.addSender(e.Submission.Account.Address.Domain)
		p.addSender(e.From.Domain)
	}
	for i := range e.Recipients {
		if e.Recipients[i].deferred == nil {
			p.addRecipient(&e.Recipients[i])
		}
	}
	if transaction.queueAll { // the other domains receive the message in DeliverHere, if at all
		return p.entries[:len(p.senders)]
	}
	return p.entries
}

// journalOfQueued returns the journal entries for a local delivery from an outbound queue.
func journalOfQueued(cfg *Config, shard covey.ShardID, m *storage.OutgoingMessage, rcpts []Recipient) ([]storage.Addressee, error) {
	p := newJournalPlan(cfg, m.Sender)
	if p == nil {
		return nil, nil
	}
	for i := range rcpts {
		p.addRecipient(&rcpts[i])
	}
	if rcpts[0].late && rcpts[0].localForward { // the first report did not name these accounts
		return p.entries, nil
	}
	arrivesNow := func(r storage.OutgoingRecipient) bool { return r.Forward.Member == 0 }
	if !slices.ContainsFunc(m.Recipients, arrivesNow) { // a waiting copy was journaled when it was accepted
		return ifForwarded(p.entries), nil
	}
	if redirectedBy(&m.Recipients[0].Addressee) != "" {
		return p.entries, nil
	}
	r, err := cfg.Shards.Local(shard)
	if err != nil {
		return nil, err
	}
	whole, err := r.Outgoing(m.Number)
	for _, entry := range p.entries { // the sender's entry lists all recipients already
		sameDomain := func(r storage.OutgoingRecipient) bool { return r.Domain == entry.Domain }
		entry.Forward.Journal.IfForwarded = slices.ContainsFunc(whole.Recipients, sameDomain)
	}
	return p.entries, err
}

// journalOfCommand returns the journal entries for the recipients in cmd. If the cluster wrote the message,
// own is its summary, and otherwise nil.
func journalOfCommand(cfg *Config, from string, cmd *storage.Deliver, own *message.Summary) []storage.Addressee {
	p := newJournalPlan(cfg, from)
	if p == nil {
		return nil
	}
	if own != nil && cmd.Outgoing != nil {
		authors, _ := own.From()
		for _, a := range authors {
			p.addSender(a.Domain)
		}
		for _, to := range cmd.Outgoing.Recipients {
			r := Recipient{}
			r.Address, _ = covey.ParseSender(to.Address) // it has just been formatted
			if cfg.Forward.isPending(to.Domain) && to.Forward.Member == 0 && to.Forward.Resolution == nil {
				r.externalDomain = to.Domain
			}
			p.addRecipient(&r)
		}
	}
	for _, to := range cmd.Recipients {
		_, rest, _ := bytes.Cut(to.Prefix, []byte("\r\nDelivered-To: "))
		address, _, _ := bytes.Cut(rest, []byte("\r\n"))
		p.addAddress(string(address))
	}
	for _, to := range cmd.Rest {
		p.addAddress(to.Address)
	}
	return p.entries
}

// ifForwarded returns copies of entries for the commands that follow the one that stored them.
func ifForwarded(entries []storage.Addressee) []storage.Addressee {
	entries = slices.Clone(entries)
	for i := range entries {
		j := *entries[i].Forward.Journal
		j.IfForwarded = true
		entries[i].Forward.Journal = &j
	}
	return entries
}

// storedJournal reports whether a shard has certainly stored the journal entries of its command.
func storedJournal(d part) bool { return d.hasMessage() && !d.resend && !d.overtaken }

// commitJournal commits parts one by one until a shard has stored cmd.Journal, so that the archive gets one
// report. It returns the other parts, and updates cmd for them. After a failure they all get the entries,
// because duplicate reports are better than waiting for several failed shards in turn.
func commitJournal(ctx context.Context, s *Service, parts []part, cmd *storage.Deliver, from origin) []part {
	required := func(a storage.Addressee) bool { return !a.Forward.Journal.IfForwarded }
	for len(parts) > 0 && slices.ContainsFunc(cmd.Journal, required) {
		d := &parts[0]
		parts = parts[1:]
		if d.empty() || d.err != nil {
			continue
		}
		s.commitPart(ctx, d, *cmd, from)
		if !d.hasMessage() {
			break
		}
		if storedJournal(*d) {
			cmd.Journal = ifForwarded(cmd.Journal)
		}
	}
	return parts
}

// journalCoversQueue reports whether the recipients in failed shards may be queued. If the other shards
// saw only a resend, they stored no entry, and the first attempt may not have had these recipients.
func (p *plan) journalCoversQueue(entries []storage.Addressee) bool {
	failed := func(d part) bool { return d.retryable() && !d.hasMessage() }
	return len(entries) == 0 || slices.ContainsFunc(p.parts, storedJournal) || !slices.ContainsFunc(p.parts, failed)
}
