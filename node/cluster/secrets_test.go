package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/peer"
)

func newSecret(t *testing.T) peer.Secret {
	t.Helper()
	s, err := peer.NewSecret(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// A rotation that was broken off, at whichever step, is ended before the next.
func TestRotateAfterOneBrokenOff(t *testing.T) {
	n := member(t)
	old, next := n.links.secrets.all()[0], newSecret(t)
	for _, step := range [][]peer.Secret{{old, next}, {next, old}} {
		if err := n.links.setSecrets(step); err != nil {
			t.Fatal(err)
		}
	}
	var sealed [][]peer.Secret // in use when all was to be sealed with the first of them
	after, err := n.links.RotateSecret(t.Context(), func(context.Context) error {
		sealed = append(sealed, n.links.OwnSecrets())
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(sealed) != 2 || len(sealed[0]) != 2 || sealed[0][0] != next || len(sealed[1]) != 2 || sealed[1][0].Fingerprint() != after {
		t.Errorf("sealed anew with %v, want both secrets there each time, the one that stays first", sealed)
	}
	if got := n.links.secrets.all(); len(got) != 1 || got[0] == old || got[0] == next || got[0].Fingerprint() != after {
		t.Errorf("in use are %v; were %v", fingerprints(got), fingerprints([]peer.Secret{old, next}))
	}
}

// Whoever changes the file changes what is in use, but for what would cut the node
// off.
func TestSecretsFollowTheFile(t *testing.T) {
	t.Parallel()
	n := member(t)
	old, next, foreign := n.links.secrets.all()[0], newSecret(t), newSecret(t)
	for _, tt := range []struct {
		list []peer.Secret
		want error
	}{
		{[]peer.Secret{foreign}, covey.Denied},
		{[]peer.Secret{old, next}, nil},
		{[]peer.Secret{next, old}, nil},
		{[]peer.Secret{next}, nil},
		{[]peer.Secret{old}, covey.Denied},
	} {
		previous := n.links.secrets.all()
		if err := n.links.useSecrets(tt.list); !errors.Is(err, tt.want) {
			t.Errorf("%v: %v, want %v", fingerprints(tt.list), err, tt.want)
		}
		if tt.want == nil {
			previous = tt.list
		}
		if d := cmp.Diff(fingerprints(previous), fingerprints(n.links.secrets.all())); d != "" {
			t.Errorf("after %v (-want +got):\n%s", fingerprints(tt.list), d)
		}
	}
	n.work.Go(func() { n.links.WatchSecrets(n.ctx) })
	if err := peer.WriteSecrets(n.folder.FS, n.links.SecretFile(), []peer.Secret{next, foreign}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the file is followed", func() bool { return len(n.links.secrets.all()) == 2 })
}

func FuzzDecodeSecrets(f *testing.F) {
	f.Add([]byte{})
	f.Add(make([]byte, 32))
	f.Add(make([]byte, 64))
	f.Add(make([]byte, 96))
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := decodeSecrets(b)
		if err == nil && string(encodeSecrets(list)) != string(b) {
			t.Errorf("%d octets are %d secrets", len(b), len(list))
		}
	})
}
