package serve

import (
	"log/slog"
	"sync"
	"time"
)

// logInterval is the minimum time between two log lines about the same limit.
const logInterval = time.Minute

// A LimitLog tells the operator which limit is rejecting clients and which configuration key
// controls it. Each limit is logged at most once per minute, because rejected clients often retry
// immediately. The zero value is ready for concurrent use.
type LimitLog struct {
	mu   sync.Mutex // guards last
	last map[string]logState
}

type logState struct {
	at         time.Time
	suppressed int // rejections not logged since then
}

// Exceeded logs that a limit with the given value was reached. The limit is named by its
// configuration key, such as "[limits] per_address", which must not come from untrusted input. The
// remaining arguments are log attributes.
func (n *LimitLog) Exceeded(log *slog.Logger, limit string, value int64, args ...any) {
	suppressed, due := n.due(limit, time.Now())
	if !due {
		return
	}
	log.Warn("limit reached", append([]any{"limit", limit, "at", value, "unlogged", suppressed}, args...)...)
}

func (n *LimitLog) due(limit string, now time.Time) (suppressed int, due bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last == nil {
		n.last = make(map[string]logState)
	}
	l, known := n.last[limit]
	if known && now.Sub(l.at) < logInterval {
		l.suppressed++
		n.last[limit] = l
		return 0, false
	}
	n.last[limit] = logState{at: now}
	return l.suppressed, true
}
