package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/thirdparty"
)

// A filledStore is a data directory with a large amount of mail, shared by the rows named "start"
// and "store". A manifest next to the data records its contents, so that a later run can reuse it
// or resume an interrupted fill.
type filledStore struct {
	dir string

	Accounts int   `json:"accounts"`
	Messages int64 `json:"messages"` // lower bound; excludes the last batch of an interrupted run
	Size     int   `json:"size"`     // message size in bytes
}

// Dimensions of the filled store.
const (
	filledMessages = 1_000_000
	filledAccounts = 50_000
	filledBatch    = 50_000 // messages sent between updates of the manifest
	messageSize    = 8 << 10

	shortMessages, shortAccounts = 2000, 200
)

func (s *filledStore) data() string     { return filepath.Join(s.dir, "data") }
func (s *filledStore) manifest() string { return filepath.Join(s.dir, "filled.json") }

// fill returns the filled store, first adding messages if it has too few.
func (l *lab) fill(ctx context.Context) (*filledStore, error) {
	s := &filledStore{dir: l.filled, Accounts: l.fullOrShort(filledAccounts, shortAccounts), Size: messageSize}
	if s.dir == "" {
		s.dir = filepath.Join(filepath.Dir(l.dir), "filled") // removed at the end of the run
	}
	if err := s.open(); err != nil {
		return nil, err
	}
	missing := int64(l.fullOrShort(filledMessages, shortMessages)) - s.Messages
	if missing <= 0 {
		return s, nil
	}
	if err := s.checkSpace(missing); err != nil {
		return nil, err
	}
	return s, s.topUp(ctx, l, missing)
}

// open reads the manifest. Without a manifest, it deletes any data, whose contents are unknown.
func (s *filledStore) open() error {
	text, err := os.ReadFile(s.manifest())
	if errors.Is(err, os.ErrNotExist) {
		if err := os.RemoveAll(s.data()); err != nil {
			return err
		}
		return os.MkdirAll(s.data(), 0o700)
	}
	if err != nil {
		return err
	}
	saved := filledStore{dir: s.dir}
	if err := json.Unmarshal(text, &saved); err != nil {
		return fmt.Errorf("%s is not a valid manifest: %w", s.manifest(), err)
	}
	if saved.Accounts != s.Accounts || saved.Size != s.Size {
		return fmt.Errorf("the store in %s has %d accounts and messages of %d bytes, not %d and %d: choose another directory",
			s.dir, saved.Accounts, saved.Size, s.Accounts, s.Size)
	}
	*s = saved
	return nil
}

// add records n more messages in the manifest.
func (s *filledStore) add(n int64) error {
	s.Messages += n
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return os.WriteFile(s.manifest(), append(text, '\n'), 0o644)
}

// checkSpace checks that there is disk space for n more messages, their metadata, and the mail that
// the measurements add.
func (s *filledStore) checkSpace(n int64) error {
	var st syscall.Statfs_t
	if err := syscall.Statfs(s.dir, &st); err != nil {
		return err
	}
	free, need := int64(st.Bavail)*st.Bsize, n*int64(s.Size)*3/2+2<<30
	if n < 10*shortMessages {
		need = n * int64(s.Size) * 2
	}
	if free < need {
		return fmt.Errorf("%d messages need %d MiB in %s, which has %d MiB free: choose another directory with -dir or -filled", n, need>>20, s.dir, free>>20)
	}
	return nil
}

// topUp adds the missing messages to the store.
func (s *filledStore) topUp(ctx context.Context, l *lab, missing int64) error {
	l.logf("filling %s with %d messages for %d accounts", s.dir, missing, s.Accounts)
	node, err := l.start(s.data())
	if err != nil {
		return err
	}
	if s.Messages == 0 {
		if err := l.addAccounts(ctx, node, s.Accounts); err != nil {
			return err
		}
	}
	for missing > 0 {
		cfg := l.deliveryConfig(node, s.Accounts)
		cfg.Seed, cfg.Count = uint64(s.Messages), min(missing, filledBatch)
		res, err := l.load(ctx, cfg)
		if err != nil {
			return err
		}
		missing -= res.Done
		if err := s.add(res.Done); err != nil {
			return err
		}
	}
	return node.node.Stop()
}

// addAccounts creates the domain and n accounts, starting with user00000, on a new node.
func (l *lab) addAccounts(ctx context.Context, s *server, n int) error {
	if _, err := s.node.Covey(ctx, "", "domain", "add", thirdparty.Domain); err != nil {
		return err
	}
	_, err := s.node.Covey(ctx, thirdparty.Lines(thirdparty.Accounts("user", n)), "user", "import", "-")
	return err
}

// deliveryConfig returns a load that sends 8 KiB messages to all accounts over persistent SMTP connections.
// The caller must set Duration or Count.
func (l *lab) deliveryConfig(s *server, accounts int) bench.Config {
	return bench.Config{
		Protocol: bench.SMTP, Addr: s.Addr["smtp"], Conns: l.numConns(64),
		Users: accounts, UserPattern: thirdparty.Pattern, Size: messageSize,
	}
}

// alternate runs each load once per round and returns the rates by load and round. The order is
// reversed in every other round, so that changes in machine speed affect all loads equally.
func (l *lab) alternate(ctx context.Context, rounds int, loads ...bench.Config) (rates [][]float64, err error) {
	rates = make([][]float64, len(loads))
	for round := range rounds {
		for i := range loads {
			if round%2 == 1 {
				i = len(loads) - 1 - i
			}
			cfg := loads[i]
			cfg.Seed = uint64(time.Now().UnixNano())
			res, err := l.load(ctx, cfg)
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], res.Rate)
		}
	}
	return rates, nil
}

// medianRatio returns the median of rates[i]/base[i] over all rounds i. Pairing by round cancels
// out slow changes in machine speed.
func medianRatio(rates, base []float64) float64 {
	ratios := make([]float64, len(rates))
	for i := range ratios {
		ratios[i] = rates[i] / base[i]
	}
	return median(ratios)
}

// numRounds returns the -rounds flag if set, or else the given default, or 1 in a -short run.
func (l *lab) numRounds(full int) int {
	if l.rounds > 0 {
		return l.rounds
	}
	return l.fullOrShort(full, 1)
}

func median(values []float64) float64 {
	s := slices.Sorted(slices.Values(values))
	return (s[len(s)/2] + s[(len(s)-1)/2]) / 2
}
