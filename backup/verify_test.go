package backup

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func filledFixture(t testing.TB) (*fixture, string) {
	f := newFixture(t, 2, 4)
	for id := range covey.AccountID(4) {
		f.deliver(id+1, 5, 1500)
	}
	f.apply(1, storage.ChangeRecords{Account: 1, Time: noon, Changes: []storage.RecordChange{{Kind: storage.PersonRecord, Key: "k", Value: []byte("v")}}})
	return f, f.run().ID
}

// differing returns the addresses of the accounts whose contents differ.
func differing(want, got contents) []string {
	set := map[string]bool{}
	for key, value := range want {
		if got[key] != value {
			set[address(covey.AccountID(must(strconv.Atoi(key[:1]))))] = true
		}
	}
	return slices.Sorted(maps.Keys(set))
}

// Verify must notice a change to any byte, and name exactly the accounts that no longer restore.
func TestFlippedBit(t *testing.T) {
	t.Parallel()
	f, id := filledFixture(t)
	want := f.live()
	for _, name := range f.store.names("") {
		if name == packSumName { // only a cache
			continue
		}
		size := len(f.store.objects[name])
		offsets := []int{0, size / 3, size - 1}
		if frames, ok := parseIndex(f.store.objects[name]); ok && name[0] == 'p' {
			offsets = append(offsets, 13, int(frames[0].offset), int(frames[0].offset)+frameHeader, int(frames[0].offset)+100)
		}
		for _, at := range offsets {
			f.store.flip(name, at)
			problems, lost := f.verify().Problems, differing(want, f.backedUp(id))
			f.store.flip(name, at)
			if len(problems) != 1 || problems[0].Object != name {
				t.Fatalf("%s at %d: got %+v", name, at, problems)
			}
			p := problems[0]
			if p.Redundant != (len(lost) == 0) || !p.Redundant && (!slices.Equal(p.Accounts, lost) || len(lost) > 1 || p.Messages != 5 || name[0] != 'p') {
				t.Fatalf("%s at %d: got %+v, but %v differ", name, at, p, lost)
			}
		}
	}
}

func TestNextRunRepairs(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"packs/", "lists/"} {
		for copies := 1; copies <= 2; copies++ {
			f, _ := filledFixture(t)
			f.deliver(2, 1, 100)
			old := f.store.names(prefix)
			id := f.run().ID
			for _, name := range old[:min(copies, len(old))] {
				delete(f.store.objects, name)
			}
			lost := differing(f.live(), f.backedUp(id))
			for _, p := range must(f.repo.Verify(f.ctx, VerifyOptions{Run: id, Quick: true})).Problems {
				if p.Reason != "missing" || len(p.Accounts) == 0 || !slices.Equal(p.Runs, []string{id}) {
					t.Errorf("%s: got %+v", prefix, p)
				}
				for id := range covey.AccountID(5) { // the directory, which has the addresses, may be lost too
					unnamed := slices.Contains(p.Accounts, idName(id)) || slices.Contains(p.Other, fmt.Sprint("accounts of shard ", f.account(id).Shard))
					if slices.Contains(p.Accounts, address(id)) || unnamed && slices.Contains(p.Other, partDirectory) {
						lost = slices.DeleteFunc(lost, func(a string) bool { return a == address(id) })
					}
				}
			}
			if len(lost) > 0 {
				t.Errorf("%s: %v were not reported", prefix, lost)
			}
			f.run()
			if got := f.run(); got.Written > 0 {
				t.Errorf("%s: the repair was repeated", prefix)
			}
			must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id}))
			if f.expectIntact(); len(f.store.names(damagedPrefix)) > 0 {
				t.Errorf("%s: notes remain", prefix)
			}
		}
	}
}

func TestRunAfterUnnoticedLossOfLists(t *testing.T) {
	f, _ := filledFixture(t)
	for _, name := range f.store.names("lists/") {
		delete(f.store.objects, name)
	}
	f.run()
}

func TestSwappedObjects(t *testing.T) {
	f, first := filledFixture(t)
	f.deliver(1, 5, 1500)
	second := f.run().ID
	packs := f.store.names("packs/")
	f.store.objects[packs[0]], f.store.objects[packs[1]] = f.store.objects[packs[1]], f.store.objects[packs[0]]
	f.store.objects[runsPrefix+first] = f.store.objects[runsPrefix+second]
	if problems := f.verify().Problems; len(problems) != 3 || slices.ContainsFunc(problems, func(p Problem) bool { return p.Redundant }) {
		t.Errorf("got %+v", problems)
	}
	if runs := must(f.repo.Runs(f.ctx)); !errors.Is(runs[0].Err, covey.Corrupt) || runs[1].Err != nil {
		t.Errorf("got %+v", runs)
	}
}

func TestPublicKeyCannotForge(t *testing.T) {
	key := must(NewKey())
	forger := &Key{identity: key.identity, macKey: []byte("guess")}
	genuine, forged := must(key.seal(nil, "place", make([]byte, 500))), must(forger.seal(nil, "place", make([]byte, 500)))
	for _, sealed := range [][]byte{forged, slices.Concat(genuine[:tagSize], forged[tagSize:]), slices.Concat(genuine[:300], forged[300:]), genuine[:len(genuine)-1]} {
		if _, err := key.unseal("place", sealed); !errors.Is(err, covey.Corrupt) {
			t.Errorf("got %v", err)
		}
	}
	if header := bytes.Index(genuine, []byte("\n--- ")); header < 0 || header-tagSize+len("\n--- ")+44+16 > taggedBytes {
		t.Errorf("the tag does not cover the age header and nonce")
	}
}

func TestNothingIsInPlainText(t *testing.T) {
	f, _ := filledFixture(t)
	for name, data := range f.store.objects {
		for _, secret := range []string{"example.org", "Subject", "INBOX", "secret", f.repo.key.identity.Recipient().String()} {
			if strings.Contains(name+string(data), secret) {
				t.Errorf("%s contains %q", name, secret)
			}
		}
	}
}
