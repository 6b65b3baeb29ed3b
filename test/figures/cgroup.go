package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// limitedBinary returns a script that runs covey, each "covey serve" in a memory cgroup of its own
// with that limit. It needs root. The cgroups are removed at the end of the row.
func (l *lab) limitedBinary(limit int64) (string, error) {
	parent, limitFile, err := memoryCgroup()
	if err != nil {
		return "", err
	}
	prefix := filepath.Join(parent, "covey-figures-"+strconv.Itoa(os.Getpid())+"-")
	l.stops = append(l.stops, func() {
		groups, _ := filepath.Glob(prefix + "*") // the pattern is valid
		for _, dir := range groups {
			if err := os.Remove(dir); err != nil {
				l.logf("%v", err)
			}
		}
	})
	script := fmt.Sprintf(`#!/bin/sh -e
if [ "$1" = serve ]; then
	group='%s'$$
	mkdir "$group"
	echo %d >"$group/%s"
	echo $$ >"$group/cgroup.procs"
fi
exec '%s' "$@"
`, prefix, limit, limitFile, l.bin)
	name := filepath.Join(l.dir, "covey-limited")
	return name, os.WriteFile(name, []byte(script), 0o755)
}

// memoryCgroup returns where memory cgroups can be created, and the file that holds their limit.
func memoryCgroup() (parent, limitFile string, err error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", "", err
	}
	for line := range strings.Lines(string(own)) {
		if _, path, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			return filepath.Join("/sys/fs/cgroup/memory", path), "memory.limit_in_bytes", nil
		}
	}
	// In version 2, only the root can have both processes and children with limits.
	return "/sys/fs/cgroup", "memory.max", nil
}
