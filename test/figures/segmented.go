package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node"
)

// A segmentedStore is a data directory whose log has many small segments. A manifest next to the
// data lets a later run reuse it, or resume an interrupted fill.
type segmentedStore struct {
	dir string

	Messages int64   `json:"messages"` // excludes the mail that measurements have added
	Seconds  float64 `json:"seconds"`  // time spent generating them
}

const (
	smallSegment     = 16 << 10
	segmentsAccounts = 1000

	// Two or three messages of these sizes fill a segment, which leaves nothing to compact.
	twoPerSegment, threePerSegment = 6400, 3900
)

// segmentsEnv returns the settings of a node on a segmentedStore. Compression is postponed, or a
// store that was kept for a day would be measured while it is being compressed.
func segmentsEnv() []string {
	return []string{"COVEY_TEST_SEGMENT_SIZE=" + strconv.Itoa(smallSegment), "COVEY_LIMITS_COMPRESS_AFTER=3650d"}
}

func (s *segmentedStore) data() string     { return filepath.Join(s.dir, "data") }
func (s *segmentedStore) manifest() string { return filepath.Join(s.dir, "segments.json") }

// segments counts the segment files.
func (s *segmentedStore) segments() (int64, error) {
	dir, err := os.Open(filepath.Join(s.data(), "log"))
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	return int64(len(names)), err
}

func (s *segmentedStore) save() error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return os.WriteFile(s.manifest(), append(text, '\n'), 0o644)
}

// segmented returns the store in dir, first generating what it lacks of the given number of segments
// and of five messages for every two segments.
func (l *lab) segmented(ctx context.Context, dir string, segments int64) (*segmentedStore, error) {
	s := &segmentedStore{dir: dir}
	text, err := os.ReadFile(s.manifest())
	switch {
	case errors.Is(err, os.ErrNotExist):
		err = s.create(ctx, l)
	case err == nil:
		err = json.Unmarshal(text, s)
	}
	if err == nil && s.Messages < segments*5/2 {
		err = s.generate(ctx, l, segments)
	}
	if err != nil {
		return nil, fmt.Errorf("store in %s: %w", dir, err)
	}
	return s, nil
}

// create creates the node and its accounts. It fails if the data directory exists.
func (s *segmentedStore) create(ctx context.Context, l *lab) error {
	if err := errors.Join(os.MkdirAll(s.dir, 0o755), os.Mkdir(s.data(), 0o700)); err != nil {
		return err
	}
	server, err := l.start(s.data(), segmentsEnv()...)
	if err != nil {
		return err
	}
	if err := errors.Join(l.addAccounts(ctx, server, segmentsAccounts), server.node.Stop()); err != nil {
		return err
	}
	return s.save()
}

// generate delivers mail to a node in this process that does not sync its log.
func (s *segmentedStore) generate(ctx context.Context, l *lab, segments int64) (err error) {
	cfg := node.DefaultConfig(s.data(), 0)
	local := []string{"127.0.0.1:0"}
	cfg.Listen = node.ListenConfig{LMTP: local, Peer: local, Gossip: local}
	cfg.Node.Hostname, cfg.Outbound.Disabled, cfg.Limits.CompactEvery = "mail.example.org", true, node.Duration(time.Hour)
	n, err := node.StartOn(ctx, cfg, node.System{FS: unsyncedFS{durable.OS()}, SegmentSize: smallSegment})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Stop()) }()
	listeners := n.Listening()
	addr := listeners[slices.IndexFunc(listeners, func(l node.Listening) bool { return l.Service == "lmtp" })].Address
	var logged time.Time
	for messages := segments * 5 / 2; ; {
		began := time.Now()
		have, err := s.segments()
		if err != nil || have >= segments && s.Messages >= messages {
			return err
		}
		if began.Sub(logged) > 10*time.Second {
			l.logf("%s: %d messages in %d segments", s.dir, s.Messages, have)
			logged = began
		}
		// More connections would make batches that are larger than a segment.
		load := bench.Config{
			Protocol: bench.LMTP, Addr: addr, Conns: 2, Pipeline: true, Seed: uint64(began.UnixNano()),
			Users: segmentsAccounts, UserPattern: thirdparty.Pattern, Size: threePerSegment, Count: max(messages/50, 20),
		}
		if have*5/2 <= s.Messages {
			load.Size = twoPerSegment
		}
		res, err := l.load(ctx, load)
		if err != nil {
			return err
		}
		s.Messages, s.Seconds = s.Messages+res.Done, s.Seconds+time.Since(began).Seconds()
		if err := s.save(); err != nil {
			return err
		}
	}
}

// An unsyncedFS skips every fsync, of which each segment needs four.
type unsyncedFS struct{ durable.FS }

func (unsyncedFS) SyncDir(string) error { return nil }

func (u unsyncedFS) Open(name string, flag int, perm os.FileMode) (durable.File, error) {
	f, err := u.FS.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

type unsyncedFile struct{ durable.File }

func (unsyncedFile) Sync() error { return nil }
