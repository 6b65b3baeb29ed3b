package mta

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/internal/srs"
)

// A query is one table lookup by an MTA.
type query struct {
	name, key string
	local     bool // the MTA is on this host
}

// serveLookups answers the queries on one connection.
func (s *Server) serveLookups(c *serve.Conn) {
	c.PollEagerly()
	err := socketmap.Serve(s.ctx, c, func(ctx context.Context, name, key string) (string, error) {
		return s.lookup(ctx, query{name, key, c.Local()})
	})
	if errors.Is(err, covey.Invalid) {
		s.log.Warn("invalid socketmap request", "remote", c.Remote(), "err", err)
	}
}

// lookup answers one query and updates the metrics.
func (s *Server) lookup(ctx context.Context, q query) (value string, err error) {
	name := q.name
	switch name {
	case "transport":
		value, err = s.transport(ctx, q)
	case "mailbox":
		if err = s.checkHasDomains(); err == nil {
			value, err = s.mailbox(ctx, q.key)
		}
	case "alias":
		value, err = s.alias(ctx, q.key)
	case "access":
		value, err = s.access(ctx, q.key)
	case "senders":
		value, err = s.senders(ctx, q.key)
	case "domain":
		if err = s.checkHasDomains(); err == nil {
			value, err = s.domain(ctx, q.key)
		}
	default:
		name, err = "other", covey.Errorf(covey.Invalid, "unknown map %.64q", q.name)
	}
	s.metrics.count(name, err)
	if err != nil && covey.KindOf(err) == covey.Internal {
		s.log.Error("lookup failed", "map", name, "err", err)
	}
	return value, err
}

// parseKey parses a lookup key as an address, whose local part may be quoted or already unquoted.
// It returns NotFound if the key is not an address.
func parseKey(key string) (covey.Address, error) {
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

// checkHasDomains returns Unavailable if this node has no domains. Such a node may have started on
// an empty disk, and answering "not found" for a mailbox or domain would make the MTA bounce its
// queued mail.
func (s *Server) checkHasDomains() error {
	if _, err := s.cfg.Directory.Known(covey.Address{}); errors.Is(err, directory.ErrNoDomain) {
		return err
	}
	return nil
}

// checkLocal returns nil for a local domain and NotFound for any other. If this node has no
// domains, it first confirms that its copy of the account directory is current, and returns
// Unavailable if it cannot. A pending domain is not local, because the MTA uses the same maps for
// its own users' mail.
func (s *Server) checkLocal(ctx context.Context, domain string) error {
	hosting := directory.Hosting{Directory: s.cfg.Directory}
	if hosting.Delivers(domain) {
		return nil
	}
	if s.checkHasDomains() != nil {
		if err := s.cfg.Directory.Confirm(ctx); err != nil {
			return err
		}
	}
	if hosting.Delivers(domain) { // it may have been added during Confirm
		return nil
	}
	return covey.Errorf(covey.NotFound, "domain %s is not local", domain)
}

// members parses key and returns the destinations of its mail, or NotFound if there are none.
func (s *Server) members(ctx context.Context, key string) (covey.Address, directory.Expansion, error) {
	a, err := directory.Applications{Directory: s.cfg.Directory}.ParseRecipient(key)
	if err != nil {
		a, err = parseKey(key)
	}
	if err == nil {
		err = s.checkLocal(ctx, a.Domain)
	}
	if err != nil {
		return a, directory.Expansion{}, err
	}
	if srs.Is(a) && s.cfg.Directory.SRSKey() != "" {
		r, err := srs.Key(s.cfg.Directory.SRSKey()).Reverse(a, time.Now())
		return a, directory.Expansion{External: []directory.Forward{{To: r.Sender, Via: a}}}, err
	}
	x, err := s.cfg.Directory.Members(ctx, a)
	if base, _ := a.Key().Base(); base.Local == "postmaster" && errors.Is(err, covey.NotFound) {
		return a, directory.Expansion{External: []directory.Forward{{To: a, Via: a}}}, nil // delivery never rejects it
	}
	return a, x, err
}

// maxExpanded is the number of accounts up to which the MTA expands an alias itself.
const maxExpanded = 100

// expandsHere reports whether the MTA must pass an address on unchanged, because only Covey can
// forward its mail, check its sender, or deliver to that many accounts efficiently.
func expandsHere(x directory.Expansion) bool {
	return len(x.External)+len(x.Restricted) > 0 || len(x.Accounts) > maxExpanded
}

// checkMigrating defers a recipient, so that the MTA does not accept mail that it may later have to
// bounce. One member of an alias does not hold up the others.
func checkMigrating(list []directory.Account) (err error) {
	for _, a := range list {
		if a.OnOldServer {
			return nil
		}
		if err = a.CheckMigrating(); err == nil {
			break
		}
	}
	return err
}

func (s *Server) mailbox(ctx context.Context, key string) (string, error) {
	a, x, err := s.members(ctx, key)
	if to, unverified := x.Unverified(); unverified && s.cfg.VerifyRecipient != nil {
		err = s.cfg.VerifyRecipient(ctx, to)
	}
	if err == nil && len(x.External) == 0 {
		a, err = x.Accounts[0].Address, checkMigrating(x.Accounts)
	}
	if err != nil {
		return "", err
	}
	return a.Domain + "/" + a.Local + "/", nil
}

func (s *Server) alias(ctx context.Context, key string) (string, error) {
	to, x, err := s.members(ctx, key)
	if err != nil {
		return "", err
	}
	if expandsHere(x) || slices.ContainsFunc(x.Accounts, s.isSendOnly) {
		return "", covey.Errorf(covey.NotFound, "%s is expanded at delivery", to)
	}
	list := x.Accounts
	base, _ := to.Key().Base()
	if first := list[0].Address; len(list) == 1 && (first == to.Key() || first == base) {
		return "", covey.Errorf(covey.NotFound, "%s is an account", first)
	}
	if err := checkMigrating(list); err != nil {
		return "", err
	}
	if slices.ContainsFunc(list, func(a directory.Account) bool { return a.Migrating }) {
		return "", covey.Errorf(covey.NotFound, "%s is expanded at delivery, where the migrating member can wait", to)
	}
	return joinAddresses(list), nil
}

func (s *Server) senders(ctx context.Context, key string) (string, error) {
	from, _, err := s.members(ctx, key) // unlike Owners, it confirms that an address is unknown
	if err != nil && !errors.Is(err, directory.ErrReplaced) {
		return "", err
	}
	list, err := s.cfg.Directory.AllowedSenders(ctx, from)
	// The MTA authenticates a connection only once, so this is how it learns that an account was disabled.
	list = slices.DeleteFunc(list, func(a directory.Account) bool {
		_, err := s.cfg.Directory.ActiveSender(ctx, a.ID)
		return errors.Is(err, covey.Denied) || errors.Is(err, covey.NotFound)
	})
	domainErr := directory.Hosting{Directory: s.cfg.Directory}.CheckSending(from.Domain)
	if err == nil && (len(list) == 0 || domainErr != nil) {
		err = covey.Errorf(covey.NotFound, "nobody may send as %s", from)
	}
	return joinAddresses(list), err
}

func joinAddresses(list []directory.Account) string {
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
	return name, s.checkLocal(ctx, name)
}

// transport returns the LMTP endpoint of the account's leader node, falling back to this node. For
// an alias with accounts on several nodes, it prefers this node and otherwise picks the first
// account's node.
func (s *Server) transport(ctx context.Context, q query) (string, error) {
	a, err := parseKey(q.key)
	if err != nil { // the key may be a bare domain
		if a.Domain, err = s.domain(ctx, q.key); err != nil {
			return "", err
		}
		return s.ownEndpoint(q)
	}
	if err := s.checkLocal(ctx, a.Domain); err != nil {
		return "", err
	}
	list, _ := s.cfg.Directory.Known(a) // LMTP reports any problem with the address
	var to socketmap.LMTP
	for _, account := range list {
		owner, ok := s.cfg.Owner(account.Shard)
		if !ok {
			return s.ownEndpoint(q)
		}
		if to == (socketmap.LMTP{}) {
			to = owner
		}
	}
	if to == (socketmap.LMTP{}) {
		return s.ownEndpoint(q)
	}
	return to.String(), nil
}

// ownEndpoint returns the LMTP endpoint at which the MTA can reach this node.
func (s *Server) ownEndpoint(q query) (string, error) {
	endpoint := s.cfg.Outside
	if q.local {
		endpoint = s.cfg.Here
	}
	p := endpoint()
	if p == (socketmap.LMTP{}) {
		return "", covey.Errorf(covey.Unavailable, "this node has no LMTP listener that the MTA can reach; check [listen] lmtp")
	}
	return p.String(), nil
}
