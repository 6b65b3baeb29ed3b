package pickup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestOnlyARehearsalLeavesTheDirectoryAlone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ offset, restoredNode, restoredCluster, held, alone bool }{
		"rehearsal":                           {offset: true, restoredNode: true, restoredCluster: true, held: true, alone: true},
		"rehearsal with a released queue":     {offset: true, restoredNode: true, restoredCluster: true, alone: true},
		"second node of a rehearsal":          {offset: true, restoredCluster: true, held: true, alone: true},
		"real restore":                        {restoredNode: true, restoredCluster: true, held: true},
		"replaced node of a restored cluster": {offset: true, restoredCluster: true},
		"node without root":                   {offset: true},
		"node without root, on hold":          {offset: true, held: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := directorytest.New(t)
			if c.restoredCluster {
				check(t, dir.SetRestoredFrom(t.Context(), &directory.DumpHead{Cluster: "live"}))
			}
			if c.held {
				check(t, dir.HoldOutbound(t.Context(), "any reason"))
			}
			spool := filepath.Join(t.TempDir(), "drop")
			s := New(Config{Dir: spool, Directory: dir, Ready: func() error { return nil }, MayRehearse: c.offset, Restored: c.restoredNode})
			check(t, s.Enable(t.Context(), directorytest.Add(t, dir, "host@example.org", "")))
			defer s.lock.Close()
			_, err := os.Stat(spool)
			warnings := s.Warnings(t.Context())
			if os.IsNotExist(err) != c.alone || s.maySend() == c.alone || (len(warnings) == 1) != c.alone {
				t.Errorf("directory: %v; sends: %v; warnings: %+v", err, s.maySend(), warnings)
			}
		})
	}
}
