package directory

import (
	"context"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/option"
)

// A Dump is one page of the directory's logical contents, without the nodes and the shard map.
// Exactly one field is set. The first page is the head. It is followed by the domains, the accounts
// in ID order, the aliases, the shares, the routes and the audit log. A change moves few page boundaries, if
// any, so most unchanged pages encode to the same bytes in every dump.
//
// Backups store the JSON encoding, so its names must not change.
type Dump struct {
	Head     *DumpHead       `json:"head,omitempty"`
	Domains  []DumpedDomain  `json:"domains,omitempty"`
	Accounts []DumpedAccount `json:"accounts,omitempty"`
	Aliases  []DumpedAlias   `json:"aliases,omitempty"`
	Shares   []Share         `json:"shares,omitempty"`
	Routes   []DumpedRoute   `json:"routes,omitempty"`
	Audit    []AuditEntry    `json:"audit,omitempty"`

	CalendarShares []CalendarShare `json:"calendar_shares,omitempty"` // these pages follow the Shares
	Rules          []mailrule.Rule `json:"rules,omitempty"`           // these pages follow the Routes
}

// A DumpHead is the first page of a dump.
type DumpHead struct {
	Cluster string `json:"cluster"` // the ID of the dumped cluster
	Shards  uint32 `json:"shards"`

	// Version identifies the contents of all the other pages. If it equals that of an earlier dump,
	// the caller can stop and reuse that dump's pages. Different versions may have equal contents.
	Version string `json:"version"`

	// Secrets holds the cluster secrets that seal DKIM keys, routes and some texts, with the active one
	// first. The directory does not know them: the node adds them, and Load ignores them.
	Secrets [][]byte `json:"secrets,omitempty"`

	// Ancestors is the result of Service.Ancestors. Load ignores it.
	Ancestors []Ancestor `json:"ancestors,omitempty"`

	NextAccount  covey.AccountID   `json:"next_account"`
	Quota        int64             `json:"quota"`
	Postmaster   DumpedAddress     `json:"postmaster,omitzero"`
	Replicas     int               `json:"replicas"`
	RebuildAfter int64             `json:"rebuild_after"` // seconds
	KeepDeleted  int64             `json:"keep_deleted"`  // seconds
	Texts        map[string][]byte `json:"texts,omitempty"`
	Admins       []Admin           `json:"admins,omitempty"`
	Tokens       []Token           `json:"tokens,omitempty"`
}

// A DumpedAddress is a covey.Address with a stable JSON encoding.
type DumpedAddress struct {
	Local  string `json:"local"`
	Domain string `json:"domain"`
}

// Address returns a as a covey.Address.
func (a DumpedAddress) Address() covey.Address { return covey.Address(a) }

// String returns the address, or @domain for a catch-all.
func (a DumpedAddress) String() string { return aliasName(a.Address()) }

// A DumpedDomain is a domain with its DKIM keys and settings.
type DumpedDomain struct {
	Name    string      `json:"name"`
	Created time.Time   `json:"created"`
	Keys    []DumpedKey `json:"keys,omitempty"`

	// Settings is zero below LevelDomainSettings, where DumpHead.Texts holds the settings.
	Settings DomainSettings `json:"settings,omitzero"`

	Options option.Set `json:"options,omitempty"`
}

// A DumpedKey is a DKIM key; see Key.
type DumpedKey struct {
	Selector string    `json:"selector"`
	Made     time.Time `json:"made"`
	Signs    time.Time `json:"signs"`
	Secret   string    `json:"secret"`
	Sealed   []byte    `json:"sealed"`
}

// A DumpedAccount is everything that the directory stores about an account. ID and Created together
// identify the account across clusters and backups.
type DumpedAccount struct {
	ID             covey.AccountID       `json:"id"`
	Shard          covey.ShardID         `json:"shard"` // in the dumped cluster; see ShardFor
	Address        DumpedAddress         `json:"address"`
	Created        time.Time             `json:"created"`
	Removed        time.Time             `json:"removed,omitzero"` // set for a removed account that is still retained
	Hash           string                `json:"hash,omitempty"`
	Verifier       string                `json:"verifier,omitempty"`
	Quota          int64                 `json:"quota,omitempty"`
	Disabled       bool                  `json:"disabled,omitempty"`
	Migrating      bool                  `json:"migrating,omitempty"`
	OnOldServer    bool                  `json:"on_old_server,omitempty"`
	Origin         Origin                `json:"origin,omitempty"`
	Info           map[string]string     `json:"info,omitempty"`
	Authenticators []DumpedAuthenticator `json:"authenticators,omitempty"`
}

// Account returns the account without its credentials and profile.
func (a *DumpedAccount) Account() Account {
	return Account{
		ID: a.ID, Shard: a.Shard, Address: a.Address.Address(), Quota: a.Quota, Disabled: a.Disabled,
		Migrating: a.Migrating, OnOldServer: a.OnOldServer, Created: a.Created, Origin: a.Origin,
	}
}

// A DumpedAuthenticator is an Authenticator with a stable JSON encoding.
type DumpedAuthenticator struct {
	Kind  AuthenticatorKind `json:"kind"`
	Name  string            `json:"name"`
	Value []byte            `json:"value"`
}

// A DumpedAlias is an alias; see Alias.
type DumpedAlias struct {
	Address DumpedAddress   `json:"address"`
	Targets []DumpedAddress `json:"targets"`
	Origin  Origin          `json:"origin,omitempty"`
	Options AliasOptions    `json:"options,omitempty"`

	Bindings []Binding `json:"bindings,omitempty"` // one per target, or none if the targets are unbound

	Senders []DumpedSender `json:"senders,omitempty"`
	Except  []DumpedSender `json:"except,omitempty"`
}

func (a *DumpedAlias) addTarget(r reference) {
	if r.Kind != unbound && a.Bindings == nil {
		a.Bindings = make([]Binding, len(a.Targets))
	}
	if a.Targets = append(a.Targets, DumpedAddress(r.to)); a.Bindings != nil {
		a.Bindings = append(a.Bindings, r.Binding)
	}
}

// ShardFor returns the shard of a new or loaded account in a cluster with the given number of
// mailbox shards. Shards are assigned round-robin so that they fill evenly.
func ShardFor(id covey.AccountID, shards uint32) covey.ShardID {
	return covey.ShardID(1 + (uint64(id)-1)%uint64(shards))
}

// Dump calls fn for each page of the directory, and stops at the first error, which it returns.
// The pages show the directory at a single point in time, which includes every change that was
// acknowledged before the call. Changes continue meanwhile, and fn may keep the pages.
//
// Dump returns Unavailable if there is no quorum, or if the local replica was replaced or changed
// too much before the dump was complete.
func (s *Service) Dump(ctx context.Context, fn func(*Dump) error) error {
	if err := s.CatchUp(ctx); err != nil {
		return fmt.Errorf("dump directory: %w", err)
	}
	return s.state.Dump(ctx, fn)
}

// Dump is like Service.Dump, but reads the local replica as it is. It works on a stopped node.
func (s *State) Dump(ctx context.Context, fn func(*Dump) error) error {
	d, head, err := s.beginDump()
	if err != nil {
		return fmt.Errorf("dump directory: %w", err)
	}
	defer d.end()
	if err := fn(&Dump{Head: head}); err != nil {
		return err
	}
	for _, read := range []func(*Dump) (bool, error){d.readDomains, d.readAccounts, d.readAliases, d.readShares, d.readCalendarShares, d.readRoutes, d.readRules, d.readAudit} {
		for more := true; more; {
			var page Dump
			if err = ctx.Err(); err == nil {
				more, err = d.readPage(read, &page)
			}
			if err != nil {
				return fmt.Errorf("dump directory: %w", err)
			}
			if len(page.Domains)+len(page.Accounts)+len(page.Aliases)+len(page.Shares)+len(page.CalendarShares)+len(page.Routes)+len(page.Rules)+len(page.Audit) == 0 {
				continue
			}
			if err := fn(&page); err != nil {
				return err
			}
		}
	}
	return nil
}
