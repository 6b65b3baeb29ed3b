package bench

import (
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// usage is the cumulative resource usage of a process and its children.
type usage struct {
	cpu      time.Duration // user and system
	written  int64         // write_bytes from /proc/PID/io; -1 if unreadable
	resident int64         // current resident memory in bytes
}

func (u *usage) add(v usage) {
	u.cpu, u.resident = u.cpu+v.cpu, u.resident+v.resident
	if u.written < 0 || v.written < 0 {
		u.written = -1
	} else {
		u.written += v.written
	}
}

// tick is the unit of CPU time in /proc. USER_HZ is 100 on every Linux system.
const tick = 10 * time.Millisecond

func procFS() fs.FS { return os.DirFS("/proc") }

// readUsage returns the total usage of a process and its descendants. Children that have exited are
// included in their parent's figures once they have been reaped.
func readUsage(proc fs.FS, pid int) (usage, error) {
	all, err := readStats(proc)
	if err != nil {
		return usage{}, err
	}
	if _, ok := all[pid]; !ok {
		return usage{}, covey.Errorf(covey.NotFound, "process %d not found", pid)
	}
	var sum usage
	for p, st := range all {
		if descends(all, p, pid) {
			sum.add(usage{cpu: st.cpu, written: readWritten(proc, p), resident: st.resident})
		}
	}
	return sum, nil
}

// descends reports whether process p is the process root or a descendant of it. The depth limit
// guards against a cycle in a process table that changed while being read.
func descends(all map[int]procStat, p, root int) bool {
	for range 64 {
		if p == root {
			return true
		}
		st, ok := all[p]
		if !ok {
			return false
		}
		p = st.parent
	}
	return false
}

type procStat struct {
	parent   int
	cpu      time.Duration // includes reaped children
	resident int64
}

func readStats(proc fs.FS) (map[int]procStat, error) {
	entries, err := fs.ReadDir(proc, ".")
	if err != nil {
		return nil, fmt.Errorf("read /proc: %w", err)
	}
	all := make(map[int]procStat)
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		text, err := fs.ReadFile(proc, e.Name()+"/stat")
		if err != nil {
			continue // the process has exited
		}
		if st, ok := parseStat(string(text)); ok {
			all[pid] = st
		}
	}
	return all, nil
}

// parseStat parses proc_pid_stat(5). The command name in parentheses may contain any character.
func parseStat(text string) (procStat, bool) {
	f := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(f) < 22 {
		return procStat{}, false
	}
	// f[0] is field 3 in the manual page.
	number := func(field int) int64 {
		n, _ := strconv.ParseInt(f[field-3], 10, 64) // trust the kernel's format
		return n
	}
	ticks := number(14) + number(15) + number(16) + number(17)
	return procStat{
		parent: int(number(4)), cpu: time.Duration(ticks) * tick, resident: number(24) * int64(os.Getpagesize()),
	}, true
}

// diskFlushes returns the number of flush requests on all disks of this machine, or 0 if unknown.
// See Documentation/admin-guide/iostats.rst in the Linux kernel.
func diskFlushes(proc fs.FS) (all int64) {
	text, _ := fs.ReadFile(proc, "diskstats")
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) >= 20 {
			n, _ := strconv.ParseInt(f[18], 10, 64) // trust the kernel's format
			all += n
		}
	}
	return all
}

func readWritten(proc fs.FS, pid int) int64 {
	text, err := fs.ReadFile(proc, strconv.Itoa(pid)+"/io")
	if err != nil {
		return -1
	}
	for line := range strings.Lines(string(text)) {
		if v, ok := strings.CutPrefix(line, "write_bytes: "); ok {
			n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
			if err == nil {
				return n
			}
		}
	}
	return -1
}
