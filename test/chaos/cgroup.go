package main

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The harness uses cgroup v1, with one group per host and controller, created on first use.
const (
	cgroups      = "/sys/fs/cgroup"
	cgroupPrefix = "covey-chaos-"
)

// hasController reports whether the cgroup v1 controller is mounted and has the given file.
func hasController(name, file string) bool {
	_, err := os.Stat(filepath.Join(cgroups, name, file))
	return err == nil || name == "blkio" && childHasFile(name, file)
}

// childHasFile checks for the file in a new child group, because the root group lacks some files.
func childHasFile(name, file string) bool {
	dir := filepath.Join(cgroups, name, cgroupPrefix+"probe")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return false
	}
	defer os.Remove(dir)
	_, err := os.Stat(filepath.Join(dir, file))
	return err == nil
}

// confine moves the host's process into a cgroup and writes value to one of the group's files.
func (h *host) confine(controller, file, value string) error {
	dir := filepath.Join(cgroups, controller, cgroupPrefix+filepath.Base(filepath.Dir(h.mnt))+"-"+h.name)
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(value), 0); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(h.pid())), 0)
}

// removeCgroups removes the groups of this run and of aborted runs. The groups of a concurrent run
// either contain processes or are recreated when needed.
func removeCgroups(runName string) {
	for _, c := range []string{"cpu", "blkio"} {
		dirs, _ := filepath.Glob(filepath.Join(cgroups, c, cgroupPrefix+"*"))
		for _, d := range dirs {
			for range 20 { // killed processes take a moment to exit
				if os.Remove(d) == nil || !strings.Contains(d, runName) {
					break
				}
				<-time.After(50 * time.Millisecond)
			}
		}
	}
}
