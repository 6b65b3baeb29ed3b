package folder

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// A stamp follows those before it, and is on the disk when it is given.
func TestStampsFollow(t *testing.T) {
	dir := t.TempDir()
	f, err := Open(durable.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if f.Stamp() != (covey.DiskStamp{}) {
		t.Errorf("a new disk has the stamp %+v", f.Stamp())
	}
	was := f.Stamp()
	for _, after := range []uint64{0, 0, 7, 3} {
		got, err := f.Restamp(after)
		if err != nil {
			t.Fatal(err)
		}
		if !got.Follows(was) || was.Follows(got) || got.Count <= after || got != f.Stamp() {
			t.Errorf("after %+v and %d comes %+v", was, after, got)
		}
		was = got
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := Open(durable.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if again.Stamp() != was {
		t.Errorf("opened again: %+v, want %+v", again.Stamp(), was)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestFolderKeepsItsIdentity(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	f, err := Open(durable.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Found(7), f.CountBoot(), f.Close()); err != nil {
		t.Fatal(err)
	}
	again, err := Open(durable.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if again.ID != f.ID || !reflect.DeepEqual(again.Self, f.Self) || again.Self.Shards != 7 || again.Self.Boot != 1 {
		t.Errorf("got %+v, want %+v with boot 1", again.Self, f.Self)
	}
	if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != 0o700 {
		t.Errorf("data directory: mode %v, %v; want 0700", st.Mode(), err)
	}
	for _, name := range []string{"node.toml", "lock"} {
		if st, err := os.Stat(again.Path(name)); err != nil || st.Mode().Perm() != 0o600 {
			t.Errorf("%s: mode %v, %v; want 0600", name, st.Mode(), err)
		}
	}
}

func TestDamagedIdentityIsRefused(t *testing.T) {
	const whole = "version = 1\nnode = \"00000000000000a1\"\ncluster = \"00112233445566778899aabbccddeeff\"\nshards = 4\nboot = 1\n"
	for _, tt := range []struct {
		name, content string
		kind          covey.Kind
		say           string
	}{
		{"cut short", whole[:20], covey.Corrupt, "restore it from a backup"},
		{"empty", "", covey.Invalid, "layout version 0"},
		{"newer", strings.Replace(whole, "version = 1", "version = 99", 1), covey.Invalid, "use the version that created it"},
		{"no node id", strings.Replace(whole, "00000000000000a1", "a node", 1), covey.Corrupt, "restore it from a backup"},
		{"cluster id too short", strings.Replace(whole, "00112233", "", 1), covey.Corrupt, "restore it from a backup"},
		{"cluster id too long", strings.Replace(whole, "00112233", "0011223300", 1), covey.Corrupt, "restore it from a backup"},
		{"no shards", strings.Replace(whole, "shards = 4", "shards = 0", 1), covey.Corrupt, "restore it from a backup"},
		{"too many shards", strings.Replace(whole, "shards = 4", "shards = 4000000000", 1), covey.Corrupt, "restore it from a backup"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			writeIdentity(t, tt.content, dir)
			for _, open := range []func() (*Folder, error){
				func() (*Folder, error) { return Open(durable.OS(), dir) },
				func() (*Folder, error) { return OpenOld(durable.OS(), dir) },
			} {
				_, err := open()
				if covey.KindOf(cmpErr(err)) != tt.kind || !strings.Contains(err.Error(), tt.say) {
					t.Errorf("got %v, want %v that says %q", err, tt.kind, tt.say)
				}
			}
			if b, err := os.ReadFile(filepath.Join(dir, "node.toml")); string(b) != tt.content {
				t.Errorf("the file was changed to %q, %v", b, err)
			}
		})
	}
	t.Run("whole", func(t *testing.T) {
		dir := t.TempDir()
		writeIdentity(t, whole, dir)
		f, err := OpenOld(durable.OS(), dir)
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	})
}

// cmpErr keeps KindOf from a nil error, so that a test says what it got.
func cmpErr(err error) error {
	if err == nil {
		return errors.New("no error")
	}
	return err
}

func TestOldFolderIsNotMade(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "none")
	if _, err := OpenOld(durable.OS(), dir); !errors.Is(err, covey.NotFound) {
		t.Errorf("got %v, want NotFound", err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the folder was made")
	}
}

// FuzzIdentity reads any octets as node.toml.
func FuzzIdentity(f *testing.F) {
	f.Add([]byte("version = 1\nnode = \"00000000000000a1\"\ncluster = \"00112233445566778899aabbccddeeff\"\nshards = 4\nboot = 1\n"))
	f.Add([]byte("version = 1\nshards = -1\nboot = 18446744073709551615\n"))
	f.Add([]byte("version = 1\nnode = \"ffffffffffffffff\"\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		dir := t.TempDir()
		writeIdentity(t, string(b), dir)
		opened, err := OpenOld(durable.OS(), dir)
		if err != nil {
			return
		}
		defer opened.Close()
		if opened.ID == 0 || opened.Self.Cluster != "" && opened.Self.Shards < 1 || opened.Self.Shards > MaxShards {
			t.Errorf("%q is taken for node %s with %d shards", b, opened.ID, opened.Self.Shards)
		}
	})
}

func writeIdentity(t *testing.T, content, dir string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "node.toml"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}
