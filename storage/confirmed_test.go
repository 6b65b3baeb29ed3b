package storage

import (
	"path/filepath"
	"testing"
)

// The places that are remembered depend on the commands alone. Neither the times of
// commits, which spread them over rows, nor a restart makes a difference.
func TestConfirmedPlacesAreARing(t *testing.T) {
	cfg := Config{Path: filepath.Join(t.TempDir(), "shard")}
	s := open(t, cfg)
	var want confirmedPlacements
	for n := range uint64(maxConfirmedPlacements + maxConfirmedPlacements/2) {
		p := confirmedPlacement{key: n, time: int64(n)}
		want.add(p)
		s.m.confirmed.add(p)
		if n%5000 == 7 {
			s.m.meta.applied++ // something to commit
			if _, err := s.Checkpoint(); err != nil {
				t.Fatal(err)
			}
		}
	}
	s.m.meta.applied++
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, cfg)
	got := &s.m.confirmed
	if got.total != want.total || got.first() != want.first() {
		t.Fatalf("%d to %d are remembered after a start, want %d to %d", got.first(), got.total, want.first(), want.total)
	}
	for n := want.first(); n < want.total; n++ {
		if got.at(n) != want.at(n) {
			t.Fatalf("number %d is %v, want %v", n, got.at(n), want.at(n))
		}
	}
	if n := s.m.t.(*database).query("SELECT count(*) FROM heard").scalar(); n > 9 {
		t.Errorf("%d rows are kept", n)
	}
	if want.at(maxConfirmedPlacements/2).key != maxConfirmedPlacements/2 || want.first() != maxConfirmedPlacements/2 {
		t.Errorf("the oldest is %v", want.at(want.first()))
	}
}
