package directory

import (
	"context"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// The stages of a migration, as stored in the column account.migrating and in a dumped account.
const (
	stageOpen        = 0
	stageMigrating   = 1
	stageOnOldServer = 2 // needs feature.Routes
)

func (a Account) migrationStage() int64 {
	switch {
	case a.OnOldServer:
		return stageOnOldServer
	case a.Migrating:
		return stageMigrating
	}
	return stageOpen
}

// SetOnOldServer sets or clears Account.OnOldServer. Setting it also sets Migrating, and clearing it
// leaves Migrating as it is. The result is the Account.
type SetOnOldServer struct {
	Account covey.AccountID
	On      bool
}

func (SetOnOldServer) format() commandFormat { return commandFormat{version19, typeSetOnOldServer} }

func (c SetOnOldServer) changes() dumpChange {
	return dumpChange{accounts: []covey.AccountID{c.Account}}
}

func (c SetOnOldServer) encode(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(b, uint64(c.Account)), c.On)
}

func readSetOnOldServer(r *wire.Reader) SetOnOldServer {
	return SetOnOldServer{Account: covey.AccountID(r.Uint()), On: r.Bool()}
}

func (c SetOnOldServer) apply(s *State) (any, error) {
	return changeMigration(s, c.Account, func(a *Account) {
		a.OnOldServer = c.On
		a.Migrating = a.Migrating || c.On
	})
}

// SetOnOldServer changes whether an account is still on the old server; see the SetOnOldServer command.
func (e RouteEditor) SetOnOldServer(ctx context.Context, c SetOnOldServer) (Account, error) {
	return resultOf[Account](ctx, e.s, c)
}

// CountOnOldServer returns the number of a domain's accounts that are still on the old server, apart
// from those that an external source has deleted. It reads all of the domain's accounts.
func (e RouteEditor) CountOnOldServer(domain string) (n int, err error) {
	s := e.s.state
	domain = s.canonical(covey.Address{Domain: domain}).Domain
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return 0, err
	}
	err = s.db.query("SELECT count(*) FROM account WHERE domain = ?+0 AND migrating = ?+0 AND origin <> ?+0",
		[]any{s.domains[domain].id, int64(stageOnOldServer), int64(Withdrawn)}, func(q *sqlite.Stmt) error {
			n = q.ColumnInt(0)
			return nil
		})
	return n, err
}

// Deferring returns the migrating accounts that are not on the old server, in the order of their IDs. It
// starts after the given ID, and leaves out those that an external source has deleted.
func (e RouteEditor) Deferring(after covey.AccountID, limit int) (list []Account, err error) {
	s := e.s.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	err = s.db.query("SELECT "+accountColumns+`, domain.name
		FROM account INDEXED BY account_migrating CROSS JOIN domain ON domain.id = account.domain
		WHERE migrating AND migrating <> ?+0 AND account.origin <> ?+0 AND account.id > ?+0 ORDER BY account.id LIMIT ?+0`,
		[]any{int64(stageOnOldServer), int64(Withdrawn), int64(after), int64(limit)}, func(q *sqlite.Stmt) error {
			list = append(list, scanAccount(q, q.ColumnText(numAccountColumns)).Account)
			return nil
		})
	return list, err
}

type onOldServerKey struct{}

// WithOnOldServer returns a context in which AddAccount, AddAccounts and Import create accounts with
// OnOldServer already set, so that no message is delivered to them first. Existing accounts are not affected.
func WithOnOldServer(ctx context.Context) context.Context {
	return context.WithValue(ctx, onOldServerKey{}, true)
}

func createsOnOldServer(ctx context.Context) bool { return ctx.Value(onOldServerKey{}) != nil }

func readAddOnOldServer(r *wire.Reader) AddAccounts {
	c := readAddAccounts(r)
	c.OnOldServer = true
	return c
}
