package paper

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// MTAs throttle on the load average, but Linux only has one for the whole machine. Each node
// therefore gets its own file mounted over /proc/loadavg. Like the kernel's, it counts processes
// that are runnable or in disk wait, which includes agents waiting for NFS. Our agents wait for NFS
// in user space, so each one registers by creating a file in agent.Waiting.

// loadInterval is how often processes are counted. The kernel counts every five seconds.
const loadInterval = 2 * time.Second

// A loadAverage holds the 1, 5 and 15 minute averages.
type loadAverage [3]float64

// add adds a sample of n busy processes. since is the time since the previous sample.
func (l *loadAverage) add(n int, since time.Duration) {
	for i, minutes := range []float64{1, 5, 15} {
		keep := math.Exp(-since.Minutes() / minutes)
		l[i] = l[i]*keep + float64(n)*(1-keep)
	}
}

func (l loadAverage) text(busy, all int) string {
	return fmt.Sprintf("%.2f %.2f %.2f %d/%d 1\n", l[0], l[1], l[2], busy, all)
}

// busy returns the number of processes in proc that are runnable or in disk wait, and the total.
func busy(proc fs.FS) (busy, all int) {
	names, _ := fs.Glob(proc, "[0-9]*/stat") // the pattern is valid
	for _, name := range names {
		text, err := fs.ReadFile(proc, name)
		if err != nil {
			continue // the process has exited
		}
		all++
		f := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:])) // the command name may contain any character
		if len(f) > 0 && (f[0] == "R" || f[0] == "D") && !strings.HasPrefix(name, strconv.Itoa(os.Getpid())+"/") {
			busy++
		}
	}
	return busy, all
}

// updateLoadAverage periodically writes the node's load average to the named file until ctx ends.
func updateLoadAverage(ctx context.Context, name, waiting string) {
	var load loadAverage
	for last := time.Now(); sleep(ctx, loadInterval); {
		running, all := busy(os.DirFS("/proc"))
		blocked, _ := filepath.Glob(filepath.Join(waiting, "*")) // the pattern is valid
		now := time.Now()
		load.add(running+len(blocked), now.Sub(last))
		last = now
		// Write in place, because the file is bind-mounted.
		if f, err := os.OpenFile(name, os.O_WRONLY, 0); err == nil {
			text := load.text(running+len(blocked), all)
			_, _ = f.WriteAt([]byte(text), 0) // the next update follows shortly
			_ = f.Truncate(int64(len(text)))
			_ = f.Close()
		}
	}
}
