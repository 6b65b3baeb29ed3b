package upgrade

import (
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
)

const (
	before, after = directory.Level - 1, directory.Level

	a, b, c = directorytest.Node, directorytest.Node + 1, directorytest.Node + 2
)

// A cluster has the members a, b and c, which share one directory.
type cluster struct {
	t        *testing.T
	dir      *directory.Service
	proposer *directorytest.Proposer
	linked   map[covey.NodeID]uint32
}

func withCluster(t *testing.T, test func(k cluster)) {
	synctest.Test(t, func(t *testing.T) {
		k := cluster{t: t, linked: make(map[covey.NodeID]uint32)}
		k.dir, k.proposer = directorytest.AtLevel(t, before)
		for _, id := range []covey.NodeID{b, c} {
			k.must(k.dir.AddNode(t.Context(), id, make([]byte, 32), directory.NodeInfo{Level: before}))
		}
		test(k)
	})
}

func (k cluster) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// service returns the Service of an upgraded node that has reported nothing yet.
func (k cluster) service(id covey.NodeID, mode Mode) *Service {
	return &Service{
		Self: id, Supported: after, Mode: mode, Directory: k.dir, Logger: slog.New(slog.DiscardHandler),
		SupportedBy: func(id covey.NodeID) (uint32, bool) { return k.linked[id], k.linked[id] != 0 },
	}
}

func (k cluster) upgrade(id covey.NodeID, mode Mode) *Service {
	s := k.service(id, mode)
	k.must(s.RecordHold(k.t.Context()))
	k.must(k.dir.UpdateNode(k.t.Context(), id, directory.NodeInfo{Level: after}))
	return s
}

// wantLevel checks the level after a pass of the leader.
func (k cluster) wantLevel(leader *Service, want uint32) {
	k.t.Helper()
	k.must(leader.FinalizeUnlessHeld(k.t.Context()))
	if got := k.dir.Level(); got != want {
		k.t.Fatalf("level %d, want %d", got, want)
	}
}

func (k cluster) wantPending(s *Service, want *admin.Upgrade) {
	k.t.Helper()
	if diff := cmp.Diff(want, s.Pending()); diff != "" {
		k.t.Errorf("pending upgrade (-want +got):\n%s", diff)
	}
}

func (k cluster) wantRefusal(s *Service, older covey.NodeID) {
	k.t.Helper()
	_, err := s.Finalize(k.t.Context())
	if !errors.Is(err, covey.Conflict) || !strings.Contains(err.Error(), older.String()) {
		k.t.Errorf("got %v, want a conflict that names %s", err, older)
	}
	k.wantLevel(s, before)
}

func TestAutomaticFinalization(t *testing.T) {
	withCluster(t, func(k cluster) {
		leader := k.upgrade(a, Default)
		k.upgrade(b, Automatic)
		k.wantRefusal(leader, c)
		k.wantPending(leader, &admin.Upgrade{Level: after, ManualNodes: []string{}})
		k.upgrade(c, Automatic)
		k.wantLevel(leader, after)
		k.wantPending(leader, nil)
	})
}

func TestOneManualNodeHoldsTheCluster(t *testing.T) {
	withCluster(t, func(k cluster) {
		leader := k.upgrade(a, Default)
		holder := k.upgrade(b, Manual)
		k.wantPending(leader, &admin.Upgrade{Level: after, ManualNodes: []string{b.String()}})
		k.upgrade(c, Automatic)
		k.wantLevel(leader, before)
		k.wantPending(leader, &admin.Upgrade{Level: after, ManualNodes: []string{b.String()}, Waiting: true})
		for _, previous := range []uint32{before, after} {
			got, err := leader.Finalize(k.t.Context())
			if want := (admin.Finalized{Level: after, PreviousLevel: previous}); err != nil || got != want {
				k.t.Errorf("got %+v, %v, want %+v", got, err, want)
			}
		}
		k.wantPending(holder, nil)

		k.proposer.Fail(errors.New("an idle node has written to the directory"))
		k.must(holder.RecordHold(k.t.Context()))
		leader.Supported++
		k.wantPending(leader, &admin.Upgrade{Level: after + 1, ManualNodes: []string{}})
	})
}

func TestHoldOutlastsItsNode(t *testing.T) {
	withCluster(t, func(k cluster) {
		leader := k.upgrade(a, Default)
		k.upgrade(b, Manual)
		k.upgrade(c, Automatic)
		k.must(k.dir.RemoveNode(k.t.Context(), b, 0))
		k.wantLevel(leader, before)
		_, err := leader.Finalize(k.t.Context())
		k.must(err)
		k.wantLevel(leader, after)
	})
}

func TestNodeEndsOnlyItsOwnHold(t *testing.T) {
	withCluster(t, func(k cluster) {
		leader := k.upgrade(a, Default)
		k.upgrade(b, Manual)
		k.proposer.Before(func() { k.upgrade(c, Manual) })
		k.upgrade(b, Automatic)
		k.wantLevel(leader, before)
		k.upgrade(c, Automatic)
		k.wantLevel(leader, after)
	})
}

func TestStartWithoutTheSettingKeepsTheHold(t *testing.T) {
	withCluster(t, func(k cluster) {
		k.upgrade(a, Manual)
		k.upgrade(b, Default)
		k.upgrade(c, Default)
		k.wantLevel(k.upgrade(a, Default), before)

		// After going back, the next upgrade is a new one.
		k.must(k.dir.UpdateNode(k.t.Context(), a, directory.NodeInfo{Level: before}))
		k.wantLevel(k.upgrade(a, Default), after)
	})
}

func TestDowngradeCountsBeforeItIsReported(t *testing.T) {
	withCluster(t, func(k cluster) {
		leader := k.upgrade(a, Default)
		k.upgrade(b, Automatic)
		k.upgrade(c, Automatic)
		k.linked[c] = before
		k.wantRefusal(leader, c)
	})
}

func TestFinalizeWaitsForANodeThatHasJustStarted(t *testing.T) {
	withCluster(t, func(k cluster) {
		k.upgrade(b, Manual)
		k.upgrade(c, Manual)
		done := make(chan error, 1)
		go func() {
			_, err := k.service(a, Manual).Finalize(k.t.Context())
			done <- err
		}()
		synctest.Wait()
		s := k.upgrade(a, Manual)
		k.must(<-done)
		k.wantLevel(s, after)
	})
}

func FuzzParseHolds(f *testing.F) {
	f.Add(holds{a: 33, b: 34}.String()+" x=1 = 7", uint32(33))
	f.Fuzz(func(t *testing.T, text string, level uint32) {
		h := parseHolds(text, level)
		if again := parseHolds(h.String(), level); !maps.Equal(h, again) {
			t.Errorf("%v is read back as %v", h, again)
		}
	})
}
