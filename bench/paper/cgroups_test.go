package paper

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func text(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestGroupsOfBothVersions(t *testing.T) {
	for _, tt := range []struct {
		name       string
		lay        func(root string)
		cap, clock string // files of the group of node a
		capped     string
		open       string
		usage      string
	}{
		{"version 1", func(root string) {
			write(t, root+"/cpu/cpu.cfs_quota_us", "-1")
			write(t, root+"/cpuacct/cpuacct.usage", "0")
		}, "cpu/x-a/cpu.cfs_quota_us", "cpuacct/x-a/cpuacct.usage", "5000", "-1", "1500000000\n"},
		{"version 2", func(root string) {
			write(t, root+"/cgroup.controllers", "cpuset cpu io\n")
		}, "x-a/cpu.max", "x-a/cpu.stat", "5000 20000", "max 20000", "usage_usec 1500000\nuser_usec 1\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			root := t.TempDir()
			tt.lay(root)
			g, err := findCgroups(root, "x")
			if err != nil {
				t.Fatal(err)
			}
			if err := g.add("a", 42); err != nil {
				t.Fatal(err)
			}
			if err := g.limit("a", 0.25); err != nil || text(t, filepath.Join(root, tt.cap)) != tt.capped {
				t.Errorf("%v, a quarter of a processor is %q", err, text(t, filepath.Join(root, tt.cap)))
			}
			if err := g.limit("a", 0); err != nil || text(t, filepath.Join(root, tt.cap)) != tt.open {
				t.Errorf("%v, all processors are %q", err, text(t, filepath.Join(root, tt.cap)))
			}
			write(t, filepath.Join(root, tt.clock), tt.usage)
			if used, err := g.cpuTime("a"); err != nil || used != 1500*time.Millisecond {
				t.Errorf("used %v, %v", used, err)
			}
		})
	}
}

func TestNoGroups(t *testing.T) {
	if _, err := findCgroups(t.TempDir(), "x"); err == nil {
		t.Error("groups were found in an empty folder")
	}
}
