package migrate

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/sievestore"
	"github.com/covey-mail/covey/storage"
)

// A sourceState is what an account remembers about one source between passes.
type sourceState struct {
	// epoch increases when different mail appears under the same source name. The messages of
	// earlier epochs then count as coming from another source.
	epoch uint64

	// period is the migration period of the first pass. If the current period differs, the account
	// has been open since, and the user may have changed the imported mail.
	period string

	folders map[string]*folderState // by name in the source
}

// A folderState is what an account remembers about one source folder.
type folderState struct {
	name        string          // in Covey
	mailbox     covey.MailboxID // with boxValidity, finds the mailbox after the user has renamed it
	boxValidity uint32
	created     bool // the import created the mailbox, so it may delete it
	complete    bool // a pass has read the whole folder
	removed     bool // the user has deleted the mailbox
	shared      bool // some of the folder's messages were already there from another source

	// sizeAtSkip is the number of imported messages when a pass first skipped a mass deletion, or 0 if
	// none is pending.
	sizeAtSkip int

	// The source's values in the last pass.
	subscribed bool
	validity   uint32
	ledger     []byte
}

// Version 2 adds sizeAtSkip to each folder. It is written only if a folder needs it, so that a node
// that has not been upgraded can usually continue an import.
const (
	stateVersion         = 1
	stateVersionWithSkip = 2
)

func (s *sourceState) encode() []byte {
	version := byte(stateVersion)
	for _, f := range s.folders {
		if f.sizeAtSkip != 0 {
			version = stateVersionWithSkip
		}
	}
	b := wire.AppendBytes(wire.AppendUint([]byte{version}, s.epoch), s.period)
	b = wire.AppendUint(b, uint64(len(s.folders)))
	for _, source := range slices.Sorted(maps.Keys(s.folders)) {
		f := s.folders[source]
		b = wire.AppendBytes(wire.AppendBytes(b, source), f.name)
		b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, uint64(f.mailbox)), uint64(f.boxValidity)), uint64(f.validity))
		for _, v := range []bool{f.created, f.complete, f.removed, f.shared, f.subscribed} {
			b = wire.AppendBool(b, v)
		}
		if b = wire.AppendBytes(b, f.ledger); version == stateVersionWithSkip {
			b = wire.AppendUint(b, uint64(f.sizeAtSkip))
		}
	}
	return b
}

func decodeState(b []byte) (*sourceState, error) {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != stateVersion && v != stateVersionWithSkip {
		return nil, covey.Errorf(covey.Invalid, "the previous import was recorded in format %d: use the version of covey that ran it", v)
	}
	s := &sourceState{epoch: r.Uint(), period: r.String(), folders: map[string]*folderState{}}
	for range r.Count(10) {
		source := r.String()
		s.folders[source] = &folderState{
			name: r.String(), mailbox: covey.MailboxID(r.Uint()), boxValidity: uint32(r.Uint()), validity: uint32(r.Uint()),
			created: r.Bool(), complete: r.Bool(), removed: r.Bool(), shared: r.Bool(), subscribed: r.Bool(), ledger: r.Bytes(),
		}
		if v == stateVersionWithSkip {
			s.folders[source].sizeAtSkip = int(min(r.Uint(), math.MaxInt32))
		}
	}
	if err := r.End(); err != nil {
		return nil, covey.Errorf(covey.Corrupt, "record of the previous import: %w", err)
	}
	return s, nil
}

// periodKey is the key of the record that names the account's current migration period. A period
// lasts from closing the account until opening it, and may cover many passes and sources.
const periodKey = "period"

const (
	partsPerCommand = 12                        // keeps a command below storage.ChunkSize
	maxParts        = storage.MaxRecords/2 - 50 // two generations exist during a save
)

// A stateStore keeps a sourceState in an account's records. The state can be larger than one
// command, so it is split into parts. A save writes the parts of the unused generation ("a" or "b")
// and then switches the head record to it.
type stateStore struct {
	to     Destination
	prefix string // key of the head record

	period     string
	pending    bool // see pendingPrefix
	imported   bool // a pass from any source has started before
	generation string
	parts      map[string]bool // keys of the stored parts
	saved      [sha256.Size]byte

	scripts   map[string][]byte // the encoded scriptLedgers of all sources, by key
	hasRules  bool              // the account has simple rules
	hasActive bool              // the account has an active script
}

// loadState reads the state of a source. The state is nil before the first pass.
func loadState(ctx context.Context, to Destination, source string) (*stateStore, *sourceState, error) {
	s := &stateStore{to: to, prefix: fmt.Sprintf("%016x", hash(source)), parts: map[string]bool{}, scripts: map[string][]byte{}}
	values, count := map[string][]byte{}, 0
	err := to.Client.Records(ctx, to.Account, func(r storage.Record) error {
		if r.Kind == storage.ImportRecord && r.Key != fixedtext.CopyLockKey {
			s.imported = true
		}
		switch {
		case r.Kind == storage.FilterRecord && r.Key == rules.FiltersKey:
			s.hasRules = true
		case r.Kind == storage.FilterRecord && r.Key == sievestore.ActiveKey:
			s.hasActive = true
		case r.Kind != storage.ImportRecord:
		case r.Key == pendingPrefix+s.prefix:
			s.pending = true
		case r.Key == periodKey:
			s.period = string(r.Value)
		case strings.HasPrefix(r.Key, scriptLedgerPrefix):
			s.scripts[r.Key] = bytes.Clone(r.Value)
		case r.Key == s.prefix:
			generation, n, _ := strings.Cut(string(r.Value), " ")
			s.generation = generation
			count, _ = strconv.Atoi(n) // a count of 0 fails in decodeState
		case strings.HasPrefix(r.Key, s.prefix):
			s.parts[r.Key], values[r.Key] = true, bytes.Clone(r.Value)
		}
		return nil
	})
	if err != nil || s.generation == "" {
		return s, nil, err
	}
	var data []byte
	for i := range min(count, maxParts) {
		data = append(data, values[s.partKey(s.generation, i)]...)
	}
	s.saved = sha256.Sum256(data)
	state, err := decodeState(data)
	return s, state, err
}

func (s *stateStore) partKey(generation string, i int) string {
	return s.prefix + "/" + generation + strconv.Itoa(i)
}

// beginPeriod starts a new migration period, after applying the given changes.
func (s *stateStore) beginPeriod(ctx context.Context, changes ...storage.RecordChange) error {
	s.period = rand.Text() + periodSuffix
	return s.change(ctx, append(changes, storage.RecordChange{Kind: storage.ImportRecord, Key: periodKey, Value: []byte(s.period)}))
}

// save stores the state if it has changed. It fails with covey.Limit if the state does not fit.
func (s *stateStore) save(ctx context.Context, state *sourceState) error {
	data := state.encode()
	sum := sha256.Sum256(data)
	if sum == s.saved {
		return nil
	}
	if len(data) > maxParts*storage.MaxRecordValue {
		return covey.Errorf(covey.Limit, "the record of the import needs %d bytes", len(data))
	}
	generation := "a"
	if s.generation == "a" {
		generation = "b"
	}
	var changes []storage.RecordChange
	current := map[string]bool{}
	for part := range slices.Chunk(data, storage.MaxRecordValue) {
		key := s.partKey(generation, len(changes))
		current[key], s.parts[key] = true, true
		changes = append(changes, storage.RecordChange{Kind: storage.ImportRecord, Key: key, Value: part})
	}
	changes = append(changes, storage.RecordChange{Kind: storage.ImportRecord, Key: s.prefix, Value: fmt.Appendf(nil, "%s %d", generation, len(changes))})
	for key := range s.parts {
		if !current[key] {
			changes = append(changes, storage.RecordChange{Op: storage.DropRecord, Kind: storage.ImportRecord, Key: key})
		}
	}
	if err := s.change(ctx, changes); err != nil {
		return err
	}
	s.generation, s.parts, s.saved = generation, current, sum
	return nil
}

// saveOrShrink is like save, but gives up the largest ledgers until the state fits. It returns the
// names of their folders.
func (s *stateStore) saveOrShrink(ctx context.Context, state *sourceState) (dropped []string, err error) {
	for {
		if err = s.save(ctx, state); !errors.Is(err, covey.Limit) {
			return dropped, err
		}
		largest := new(folderState)
		for _, f := range state.folders {
			if len(f.ledger) > len(largest.ledger) {
				largest = f
			}
		}
		if largest.ledger == nil {
			return dropped, err
		}
		largest.ledger, dropped = nil, append(dropped, largest.name)
	}
}

// change applies the changes in order, and stops at the first command that fails.
func (s *stateStore) change(ctx context.Context, changes []storage.RecordChange) error {
	for batch := range slices.Chunk(changes, pagesize.Of(partsPerCommand)) {
		cmd := storage.ChangeRecords{Account: s.to.Account.ID, Time: time.Now(), Changes: batch, LimitPerKind: true}
		if _, err := s.to.apply(ctx, cmd); err != nil {
			return fmt.Errorf("record the import: %w", err)
		}
	}
	return nil
}
