// Package machine describes the local hardware in one line, for benchmark reports and metrics.
package machine

import (
	"fmt"
	"io/fs"
	"runtime"
	"strconv"
	"strings"
)

// Describe describes the local machine, with details from /proc if available.
func Describe(proc fs.FS) string {
	text := fmt.Sprintf("%d CPUs", runtime.NumCPU())
	if model := procField(proc, "cpuinfo", "model name"); model != "" {
		text += " (" + model + ")"
	}
	if kib, err := strconv.ParseInt(strings.TrimSuffix(procField(proc, "meminfo", "MemTotal"), " kB"), 10, 64); err == nil {
		text += fmt.Sprintf(", %.1f GiB", float64(kib)/(1<<20))
	}
	text += ", " + runtime.GOOS + "/" + runtime.GOARCH
	if release, err := fs.ReadFile(proc, "sys/kernel/osrelease"); err == nil {
		text += " " + strings.TrimSpace(string(release))
	}
	return strings.ToValidUTF8(text, "?") + ", " + runtime.Version()
}

// procField returns the value of the first "field: value" line in file, or "" if there is no such
// line.
func procField(proc fs.FS, file, field string) string {
	text, _ := fs.ReadFile(proc, file) // the file is missing on some systems
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == field {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
