package mta

import (
	"context"
	"errors"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/socketmap"
)

// A question is what an MTA looks up.
type question struct {
	name, key string
	local     bool // the MTA is on this host
}

// lookups answers the questions of one connection.
func (s *Server) lookups(c *serve.Conn) {
	c.Eager()
	err := socketmap.Serve(s.ctx, c, func(ctx context.Context, name, key string) (string, error) {
		return s.lookup(ctx, question{name, key, c.Local()})
	})
	if errors.Is(err, covey.Invalid) {
		s.log.Warn("somebody does not speak the socketmap protocol", "remote", c.Remote(), "err", err)
	}
}

// lookup answers one question, and counts it.
func (s *Server) lookup(ctx context.Context, q question) (value string, err error) {
	name := q.name
	switch name {
	case "transport":
		value, err = s.transport(ctx, q)
	case "mailbox":
		if err = s.blank(); err == nil {
			value, err = s.mailbox(ctx, q.key)
		}
	case "alias":
		value, err = s.alias(ctx, q.key)
	case "senders":
		value, err = s.senders(ctx, q.key)
	case "domain":
		if err = s.blank(); err == nil {
			value, err = s.domain(ctx, q.key)
		}
	default:
		name, err = "other", covey.Errorf(covey.Invalid, "there is no map %.64q", q.name)
	}
	s.metrics.count(name, err)
	if err != nil && covey.KindOf(err) == covey.Internal {
		s.log.Error("look-up went wrong", "map", name, "err", err)
	}
	return value, err
}

// address reads a key that is an address: as it is written in a path, or with a local part
// that was unquoted. NotFound if it is none.
func address(key string) (covey.Address, error) {
	a, err := covey.ParseAddress(key)
	if err == nil {
		return a, nil
	}
	at := strings.LastIndexByte(key, '@')
	if at < 1 || at > covey.MaxLocalPart || key[0] == '"' {
		return a, covey.Errorf(covey.NotFound, "%w", err)
	}
	domain, err := covey.ParseDomain(key[at+1:])
	if err != nil {
		return a, covey.Errorf(covey.NotFound, "%w", err)
	}
	return covey.Address{Local: key[:at], Domain: domain}, nil
}

// blank returns Unavailable if this node has no domain at all: it may have begun on an empty disk, and an MTA
// that is told that a mailbox or a domain is not here would send back what waits for its users.
func (s *Server) blank() error {
	if _, err := s.cfg.Directory.Known(covey.Address{}); errors.Is(err, directory.ErrNoDomain) {
		return err
	}
	return nil
}

// local returns nil for a domain of ours, and NotFound for one of others, which needs no
// confirmation; Unavailable if this node has no domain at all, and cannot find out whether
// there are any.
func (s *Server) local(ctx context.Context, domain string) error {
	if s.cfg.Directory.Local(domain) {
		return nil
	}
	if s.blank() != nil {
		if err := s.cfg.Directory.Confirm(ctx); err != nil {
			return err
		}
	}
	if s.cfg.Directory.Local(domain) { // it may have come meanwhile
		return nil
	}
	return covey.Errorf(covey.NotFound, "domain %s is not local", domain)
}

// accounts returns an address with who gets mail for it. NotFound: nobody here.
func (s *Server) accounts(ctx context.Context, key string) (covey.Address, []directory.Account, error) {
	a, err := address(key)
	if err != nil {
		return a, nil, err
	}
	if err := s.local(ctx, a.Domain); err != nil {
		return a, nil, err
	}
	list, err := s.cfg.Directory.Resolve(ctx, a)
	return a, list, err
}

func (s *Server) mailbox(ctx context.Context, key string) (string, error) {
	_, list, err := s.accounts(ctx, key)
	if err != nil {
		return "", err
	}
	a := list[0].Address
	return a.Domain + "/" + a.Local + "/", nil
}

func (s *Server) alias(ctx context.Context, key string) (string, error) {
	to, list, err := s.accounts(ctx, key)
	if err != nil {
		return "", err
	}
	base, _ := to.Key().Base()
	if first := list[0].Address; len(list) == 1 && (first == to.Key() || first == base) {
		return "", covey.Errorf(covey.NotFound, "%s is an account", first)
	}
	return join(list), nil
}

func (s *Server) senders(ctx context.Context, key string) (string, error) {
	from, list, err := s.accounts(ctx, key)
	if errors.Is(err, directory.ErrReplaced) {
		list, err = s.cfg.Directory.Owners(ctx, from)
	}
	return join(list), err
}

func join(list []directory.Account) string {
	all := make([]string, len(list))
	for i, a := range list {
		all[i] = a.Address.String()
	}
	return strings.Join(all, ", ")
}

func (s *Server) domain(ctx context.Context, key string) (string, error) {
	name, err := covey.ParseDomain(key)
	if err != nil {
		return "", covey.Errorf(covey.NotFound, "%w", err)
	}
	return name, s.local(ctx, name)
}

// transport names the node that leads the account's shard, or this one. Of an alias that leads
// to accounts on several nodes it is the first, if this node has none of them.
func (s *Server) transport(ctx context.Context, q question) (string, error) {
	a, err := address(q.key)
	if err != nil { // perhaps a domain alone
		if a.Domain, err = s.domain(ctx, q.key); err != nil {
			return "", err
		}
		return s.here(q)
	}
	if err := s.local(ctx, a.Domain); err != nil {
		return "", err
	}
	list, _ := s.cfg.Directory.Known(a) // what stands against the address, LMTP says
	var to socketmap.LMTP
	for _, account := range list {
		owner, ok := s.cfg.Owner(account.Shard)
		if !ok {
			return s.here(q)
		}
		if to == (socketmap.LMTP{}) {
			to = owner
		}
	}
	if to == (socketmap.LMTP{}) {
		return s.here(q)
	}
	return to.String(), nil
}

// here names this node, as the MTA reaches it.
func (s *Server) here(q question) (string, error) {
	place := s.cfg.Outside
	if q.local {
		place = s.cfg.Here
	}
	p := place()
	if p == (socketmap.LMTP{}) {
		return "", covey.Errorf(covey.Unavailable, "this node takes no LMTP from there: [listen] lmtp")
	}
	return p.String(), nil
}
