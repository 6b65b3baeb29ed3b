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
	server := socketmap.Server{Answer: func(ctx context.Context, name, key string) (string, error) {
		return s.lookup(ctx, question{name, key, c.Local()})
	}}
	if s.feed != nil {
		asked, gone := 0, false
		server.Between = func() {
			if asked++; asked%keptAfter == 0 && !gone {
				gone = s.feed.handOver(c)
			}
		}
	}
	s.answer(c, server)
}

// answer serves a connection to its end.
func (s *Server) answer(c *serve.Conn, server socketmap.Server) {
	if err := server.Serve(s.ctx, c); errors.Is(err, covey.Invalid) {
		s.log.Warn("somebody does not speak the socketmap protocol", "remote", c.Remote(), "err", err)
	}
}

// lookup answers one question, and counts it.
func (s *Server) lookup(ctx context.Context, q question) (string, error) {
	value, err := tables{source: s.cfg.Directory, owner: s.cfg.Owner, here: s.cfg.Here, outside: s.cfg.Outside}.lookup(ctx, q)
	s.counters.add(countOf(q.name, err), 1)
	if err != nil && covey.KindOf(err) == covey.Internal {
		s.log.Error("look-up went wrong", "map", q.name, "err", err)
	}
	return value, err
}

// A source is what the maps are read from: a directory.Service, which says what the methods do,
// or a mirror.
type source interface {
	Local(domain string) bool
	Known(covey.Address) ([]directory.Account, error)
	Resolve(context.Context, covey.Address) ([]directory.Account, error)
	Owners(context.Context, covey.Address) ([]directory.Account, error)
	Confirm(context.Context) error
}

// tables are the maps of the package comment. The functions are as in Config.
type tables struct {
	source        source
	owner         func(covey.ShardID) (socketmap.LMTP, bool)
	here, outside func() socketmap.LMTP
}

func (t tables) lookup(ctx context.Context, q question) (string, error) {
	switch q.name {
	case "transport":
		return t.transport(ctx, q)
	case "mailbox":
		if err := t.blank(); err != nil {
			return "", err
		}
		return t.mailbox(ctx, q.key)
	case "alias":
		return t.alias(ctx, q.key)
	case "senders":
		return t.senders(ctx, q.key)
	case "domain":
		if err := t.blank(); err != nil {
			return "", err
		}
		return t.domain(ctx, q.key)
	}
	return "", covey.Errorf(covey.Invalid, "there is no map %.64q", q.name)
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
func (t tables) blank() error {
	if _, err := t.source.Known(covey.Address{}); errors.Is(err, directory.ErrNoDomain) {
		return err
	}
	return nil
}

// local returns nil for a domain of ours, and NotFound for one of others, which needs no
// confirmation; Unavailable if this node has no domain at all, and cannot find out whether
// there are any.
func (t tables) local(ctx context.Context, domain string) error {
	if t.source.Local(domain) {
		return nil
	}
	if t.blank() != nil {
		if err := t.source.Confirm(ctx); err != nil {
			return err
		}
	}
	if t.source.Local(domain) { // it may have come meanwhile
		return nil
	}
	return covey.Errorf(covey.NotFound, "domain %s is not local", domain)
}

// accounts returns an address with who gets mail for it. NotFound: nobody here.
func (t tables) accounts(ctx context.Context, key string) (covey.Address, []directory.Account, error) {
	a, err := address(key)
	if err != nil {
		return a, nil, err
	}
	if err := t.local(ctx, a.Domain); err != nil {
		return a, nil, err
	}
	list, err := t.source.Resolve(ctx, a)
	return a, list, err
}

func (t tables) mailbox(ctx context.Context, key string) (string, error) {
	_, list, err := t.accounts(ctx, key)
	if err != nil {
		return "", err
	}
	a := list[0].Address
	return a.Domain + "/" + a.Local + "/", nil
}

func (t tables) alias(ctx context.Context, key string) (string, error) {
	to, list, err := t.accounts(ctx, key)
	if err != nil {
		return "", err
	}
	base, _ := to.Key().Base()
	if first := list[0].Address; len(list) == 1 && (first == to.Key() || first == base) {
		return "", covey.Errorf(covey.NotFound, "%s is an account", first)
	}
	return join(list), nil
}

func (t tables) senders(ctx context.Context, key string) (string, error) {
	from, list, err := t.accounts(ctx, key)
	if errors.Is(err, directory.ErrReplaced) {
		list, err = t.source.Owners(ctx, from)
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

func (t tables) domain(ctx context.Context, key string) (string, error) {
	name, err := covey.ParseDomain(key)
	if err != nil {
		return "", covey.Errorf(covey.NotFound, "%w", err)
	}
	return name, t.local(ctx, name)
}

// transport names the node that leads the account's shard, or this one. Of an alias that leads
// to accounts on several nodes it is the first, if this node has none of them.
func (t tables) transport(ctx context.Context, q question) (string, error) {
	a, err := address(q.key)
	if err != nil { // perhaps a domain alone
		if a.Domain, err = t.domain(ctx, q.key); err != nil {
			return "", err
		}
		return t.thisNode(q)
	}
	if err := t.local(ctx, a.Domain); err != nil {
		return "", err
	}
	list, err := t.source.Known(a) // if the address is bad, LMTP will say so
	if errors.Is(err, socketmap.ErrPassOn) {
		return "", err
	}
	var to socketmap.LMTP
	for _, account := range list {
		owner, ok := t.owner(account.Shard)
		if !ok {
			return t.thisNode(q)
		}
		if to == (socketmap.LMTP{}) {
			to = owner
		}
	}
	if to == (socketmap.LMTP{}) {
		return t.thisNode(q)
	}
	return to.String(), nil
}

// thisNode names this node, as the MTA reaches it.
func (t tables) thisNode(q question) (string, error) {
	place := t.outside
	if q.local {
		place = t.here
	}
	p := place()
	if p == (socketmap.LMTP{}) {
		return "", covey.Errorf(covey.Unavailable, "this node takes no LMTP from there: [listen] lmtp")
	}
	return p.String(), nil
}
