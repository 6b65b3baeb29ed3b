package delivery

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/message"
)

// clusterDecision returns the decision about a message under the rules that apply to all accounts.
func (s *Service) clusterDecision(from string, summary *message.Summary, r inbound.Report) inbound.Decision {
	if !r.Checked || s.cfg.Forward == nil || s.cfg.Forward.ClusterLists == nil {
		return r.Decision
	}
	sender, _ := covey.ParseSender(from) // an invalid sender is on no list
	return r.Decision.For(s.cfg.Forward.ClusterLists(sender, summary, r.Decision))
}

// addSpamRoute sets r.direct and r.ifSpam if an account forwards to a local address.
func (c *recipientChecker) addSpamRoute(ctx context.Context, to covey.Address, r *Recipient) error {
	if !r.localForward {
		return nil
	}
	direct, err := c.s.cfg.Forward.Directory.Members(ctx, to)
	if err != nil {
		return err
	}
	r.ifSpam = c.spamRecipient(ctx, *r, direct)
	r.direct = &direct
	return nil
}

// spamRecipient returns r without the destinations that it reaches through an account's forwarding
// to a local address. It returns nil if a forwarding account cannot receive mail now, because that
// must not delay the mail that is not spam. x has the members of r.
func (c *recipientChecker) spamRecipient(ctx context.Context, r Recipient, x directory.Expansion) *Recipient {
	if len(x.Accounts) == 0 {
		return nil
	}
	members, checked := make(map[covey.AccountID]bool), make(map[covey.ShardID]bool)
	for _, t := range r.Targets {
		checked[t.Shard] = true
	}
	r.shared = r.shared || len(x.Accounts)+len(x.External) > 1
	for _, t := range x.Accounts {
		if !r.shared && t.Migrating || !checked[t.Shard] && c.checkShard(ctx, t.Shard) != nil {
			return nil
		}
		members[t.ID], checked[t.Shard] = true, true
	}
	for _, f := range r.forwards {
		if members[f.Account] { // with a copy, which may be the only local one
			x.External = append(x.External, directory.Forward{To: f.To, Via: f.Via, Account: f.Account, ChosenBy: f.ChosenBy})
		}
	}
	r.Targets, r.forwards, r.fallback = x.Accounts, x.External, false
	return &r
}

// A spamPlan replaces the recipients and parts of a transaction if the message is spam. It is made
// in advance, because the message is streamed to its shards before the verdict is known.
type spamPlan struct {
	recipients []Recipient
	parts      []part
}

// planSpam returns the plan for spam, or nil if it is the same as p, and the shards that either needs.
func (p *plan) planSpam(e Envelope) (*spamPlan, []covey.ShardID) {
	shards := p.liveShards()
	if e.Verdict == nil || p.hasOutgoing() || !slices.ContainsFunc(e.Recipients, func(r Recipient) bool { return r.ifSpam != nil }) {
		return nil, shards
	}
	rcpts := slices.Clone(e.Recipients)
	for i := range rcpts {
		if r := &rcpts[i]; r.ifSpam != nil {
			r.Targets, r.route = r.ifSpam.Targets, r.ifSpam.route
		}
	}
	other := plan{listsAddresses: p.listsAddresses}
	other.addAccounts(p.from, rcpts)
	for _, id := range other.liveShards() {
		if !slices.Contains(shards, id) {
			shards = append(shards, id)
		}
	}
	return &spamPlan{rcpts, other.parts}, shards
}
