package migrate

import (
	"context"
	"strings"

	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/storage"
)

const (
	// pendingPrefix begins the key of a record that exists until the final pass from a source.
	pendingPrefix = "pending/"

	// periodSuffix ends the names of the periods begun by a version that maintains those records.
	periodSuffix = "."
)

// Finished reports whether a final pass from a source has opened the account. The source is named as in
// Options.Source. Earlier versions did not record this, so for their imports it is also true if a pass
// from another source has opened the account.
func Finished(ctx context.Context, to Destination, source string) (bool, error) {
	store, state, err := loadState(ctx, to, source)
	if err != nil {
		return false, err
	}
	return store.finished(state), nil
}

func (s *stateStore) finished(state *sourceState) bool {
	if state == nil {
		return false
	}
	inFirstPeriod := strings.HasPrefix(state.period, s.period)
	pending := s.pending && strings.HasSuffix(s.period, periodSuffix)
	return !inFirstPeriod && !pending
}

// recordStart records what a pass would otherwise obscure: that the account has been in use, and that
// the source has had no final pass. same is the result of recognize.
func (p *pass) recordStart(ctx context.Context, same bool) error {
	if p.DryRun {
		return nil
	}
	finished := p.store.finished(p.state)
	hasOwnMail := p.hasHeldMail() && (!p.Migrating || !p.store.imported)
	changes := []storage.RecordChange{p.store.setPending(!finished || !same)}
	if finished || hasOwnMail {
		changes = append(changes, markInUse())
	}
	return p.store.change(ctx, changes)
}

func (s *stateStore) setPending(on bool) storage.RecordChange {
	if on {
		return storage.RecordChange{Kind: storage.ImportRecord, Key: pendingPrefix + s.prefix, Value: []byte{1}}
	}
	return storage.RecordChange{Op: storage.DropRecord, Kind: storage.ImportRecord, Key: pendingPrefix + s.prefix}
}

// markInUse returns the change after which covey status warns if the account stays closed.
func markInUse() storage.RecordChange {
	return storage.RecordChange{Kind: storage.ImportRecord, Key: fixedtext.InUseKey, Value: []byte{1}}
}
