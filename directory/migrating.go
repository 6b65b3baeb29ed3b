package directory

import (
	"context"
	"fmt"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// SetMigrating sets or clears Account.Migrating. Setting it ends the account's sessions, and clearing
// it also clears OnOldServer. The result is the Account.
type SetMigrating struct {
	Account   covey.AccountID
	Migrating bool
}

func (SetMigrating) format() commandFormat { return commandFormat{version9, typeSetMigrating} }

func (c SetMigrating) changes() dumpChange { return dumpChange{accounts: []covey.AccountID{c.Account}} }

func (c SetMigrating) encode(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(b, uint64(c.Account)), c.Migrating)
}

func readSetMigrating(r *wire.Reader) SetMigrating {
	return SetMigrating{Account: covey.AccountID(r.Uint()), Migrating: r.Bool()}
}

func (c SetMigrating) apply(s *State) (any, error) {
	return changeMigration(s, c.Account, func(a *Account) {
		a.Migrating = c.Migrating
		a.OnOldServer = a.OnOldServer && c.Migrating
	})
}

// changeMigration lets change set an account's Migrating and OnOldServer fields, and stores them. The
// results are as in Command.apply.
func changeMigration(s *State, id covey.AccountID, change func(*Account)) (any, error) {
	a, err := s.readID(id)
	if err != nil {
		return nil, err
	}
	if a == nil {
		return covey.Errorf(covey.NotFound, "unknown account ID %d", id), nil
	}
	wasMigrating := a.Migrating
	change(&a.Account)
	if a.Migrating && !wasMigrating {
		s.endSessions(a.ID)
		s.viewMu.Lock()
		s.secrets.Delete(a.ID)
		s.viewMu.Unlock()
		if err := s.nextEpoch(a.ID); err != nil { // ends the browser sessions, which the shard stores
			return nil, err
		}
	}
	s.publishEntry(a.Address, row{account: a}.entry())
	return a.Account, s.db.exec("UPDATE account SET migrating = ? WHERE id = ?+0", a.migrationStage(), int64(a.ID))
}

// ErrMigrating is wrapped in the error for a delivery to, or a login of, a migrating account.
var ErrMigrating = covey.Errorf(covey.Unavailable, "the account is being migrated; try again later")

// SetMigrating sets or clears the migrating state of an account; see the SetMigrating command.
func (s *Service) SetMigrating(ctx context.Context, c SetMigrating) (Account, error) {
	return resultOf[Account](ctx, s, c)
}

// CheckMigrating returns an error that wraps ErrMigrating if the account exists and is migrating.
func (s *Service) CheckMigrating(id covey.AccountID) error {
	a, err := s.state.byID(id)
	if err != nil || a == nil {
		return err
	}
	return a.CheckMigrating()
}

// CheckMigrating returns an error that wraps ErrMigrating if a.Migrating is set.
func (a Account) CheckMigrating() error {
	if a.Migrating {
		return fmt.Errorf("%s: %w", a.Address, ErrMigrating)
	}
	return nil
}

// MigratingAccounts returns the number of migrating accounts and the addresses of the oldest, up to
// the limit.
func (s *Service) MigratingAccounts(limit int) (total int, first []covey.Address, err error) {
	st := s.state
	st.mu.Lock()
	defer st.mu.Unlock()
	if err := st.checkOpen(); err != nil {
		return 0, nil, err
	}
	err = st.db.query("SELECT count(*) FROM account INDEXED BY account_migrating WHERE migrating", nil, func(q *sqlite.Stmt) error {
		total = q.ColumnInt(0)
		return nil
	})
	if err != nil {
		return 0, nil, err
	}
	err = st.db.query(`SELECT local, domain.name FROM account INDEXED BY account_migrating CROSS JOIN domain ON domain.id = account.domain
		WHERE migrating ORDER BY account.id LIMIT ?+0`, []any{int64(limit)}, func(q *sqlite.Stmt) error {
		first = append(first, covey.Address{Local: q.ColumnText(0), Domain: q.ColumnText(1)})
		return nil
	})
	return total, first, err
}
