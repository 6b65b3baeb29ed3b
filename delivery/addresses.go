package delivery

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery/internal/origto"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/storage"
)

// maxListedBytes limits the additional addresses in all copies of a message, because one command may
// have to queue them all.
const maxListedBytes = 1 << 20

// listsAddresses reports whether every shard leader understands an origto.List. c may be nil.
func (c *ForwardConfig) listsAddresses() bool {
	return c != nil && feature.FiltersPerAddress.On(c.Directory.Level())
}

// listAddresses names all its addresses in the prefix of each account that several recipients lead to.
// It must be called before addFields.
func (p *plan) listAddresses(from string, rcpts []Recipient) {
	lists := addressLists(rcpts)
	for _, d := range p.parts {
		for i := range d.rcpts {
			r := &d.rcpts[i]
			l := lists[r.Account]
			if l == nil || !l.Several() {
				continue
			}
			lines := prefix(from, l.own)
			first := origto.List{Addresses: l.Addresses[:1], Truncated: true}.Field(maxPrefix)
			limit := min(maxPrefix-len(lines), len(first)+maxListedBytes/len(lists))
			r.Prefix = append(lines, l.Field(limit)...)
		}
	}
}

// An addressList holds the recipients that lead to the account with the address own.
type addressList struct {
	origto.List
	own string
}

// addressLists returns the addresses of each account in an order that does not depend on that of RCPT.
// The account's own comes first. Plus addresses come last, because a sender can invent any number.
func addressLists(rcpts []Recipient) map[covey.AccountID]*addressList {
	rcpts = slices.Clone(rcpts)
	slices.SortFunc(rcpts, func(x, y Recipient) int {
		a, b := x.Address, y.Address
		return cmp.Or(strings.Count(a.Local, "+")-strings.Count(b.Local, "+"), cmp.Compare(a.Local, b.Local), cmp.Compare(a.Domain, b.Domain))
	})
	lists := make(map[covey.AccountID]*addressList)
	for _, wantOwn := range []bool{true, false} {
		for _, r := range rcpts {
			key, text := r.Address.Key(), r.Address.String()
			unnamed := originalTo(r.Address, maxPrefix) == "" // filters then see the account's address
			for _, t := range r.Targets {
				if isOwn := unnamed || key == t.Address.Key(); isOwn != wantOwn {
					continue
				}
				l := lists[t.ID]
				if l == nil {
					l = &addressList{own: t.Address.String()}
					lists[t.ID] = l
				}
				if wantOwn {
					l.Addresses = []string{l.own}
				} else if !slices.Contains(l.Addresses, text) {
					l.Add(text)
				}
			}
		}
	}
	return lists
}

// memberFields returns the Forward.Fields of a waiting member's copy. They begin
// with the copy's addresses, unless Forward.Via is the only one.
func (f *forwarder) memberFields(r storage.Recipient, via covey.Address) string {
	fields := f.fields
	if junk := f.junked[r.Account]; junk != nil {
		fields = junk
	}
	_, l, _ := origto.Cut(r.Prefix)
	onlyVia := !l.Several() && slices.Contains(l.Addresses, via.String())
	if onlyVia || !f.s.cfg.Forward.listsAddresses() {
		return string(fields)
	}
	return l.Field(maxPrefix-len(fields)) + string(fields)
}

// cutMemberFields is the inverse of memberFields.
func cutMemberFields(fields string) (origto.List, []byte) {
	before, l, after := origto.Cut([]byte(fields))
	return l, append(before, after...)
}

// listQueuedAddresses is like listAddresses for the recipients of m, which resolve to rcpts.
func (p *plan) listQueuedAddresses(ctx context.Context, s *Service, shard covey.ShardID, m *storage.OutgoingMessage, rcpts []Recipient) error {
	if !p.listsAddresses || len(p.parts) == 0 {
		return nil
	}
	others, err := inOtherDomains(ctx, s, shard, m)
	if err != nil {
		return err
	}
	if len(others) > 0 {
		p.listAddresses(m.Sender, slices.Concat(rcpts, others))
	}
	for i, r := range rcpts {
		l, _ := cutMemberFields(m.Recipients[i].Forward.Fields)
		if len(l.Addresses) == 0 {
			continue
		}
		for _, member := range r.Targets {
			lines := prefix(m.Sender, member.Address.String())
			d := &p.parts[p.index(member.Shard)]
			d.rcpts[d.position(member.ID)].Prefix = append(lines, l.Field(maxPrefix-len(lines))...)
		}
	}
	return nil
}

// inOtherDomains returns the queued local recipients that m lacks because the outbound queue delivers to one
// domain at a time. Only the first delivery to an account counts, so it must name them too.
func inOtherDomains(ctx context.Context, s *Service, shard covey.ShardID, m *storage.OutgoingMessage) (others []Recipient, _ error) {
	reader, err := s.cfg.Shards.Local(shard)
	if err != nil {
		return nil, err
	}
	queued, err := reader.Outgoing(m.Number)
	if err != nil {
		return nil, err
	}
	first := &m.Recipients[0].Addressee
	for _, to := range queued.Recipients {
		sameGroup := to.Forward.Member == 0 && redirectedBy(&to.Addressee) == redirectedBy(first)
		if !sameGroup || to.Domain == first.Domain || !s.cfg.Forward.Directory.Local(to.Domain) {
			continue
		}
		if known := to.Forward.Resolution; known != nil && len(known.Accounts)+len(known.External)+totalSize(others) > maxKept {
			if err := memory.Demand(ctx); err != nil {
				return nil, err
			}
		}
		if r, err := s.expandQueued(ctx, to.Addressee, m.Time); err == nil { // its own delivery reports the error
			others = append(others, r)
		}
	}
	return others, nil
}
