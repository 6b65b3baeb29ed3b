package replica

// On a node that takes in data as fast as it can, the loop and the readers of links may wait a
// second for a CPU, and so may those of its leaders. An election would only add to the load, so
// followers wait longer for a heartbeat then. A leader that is dead or frozen is still replaced
// quickly, because its links break (Suspect).

const (
	// busyBytes of entries within an election timeout make a node busy.
	busyBytes = 8 << 20

	// busySlowdown multiplies a follower's election timeout on a busy node.
	busySlowdown = 3
)

// A loadMeter finds out whether the node is busy. Owned by the loop.
type loadMeter struct {
	bytes     int64  // of entries since the current election timeout began
	busyUntil uint64 // tick
}

// noteLoad counts entries on their way into the log.
func (l *loop) noteLoad(bytes int64) {
	if l.load.bytes += bytes; l.load.bytes >= busyBytes {
		l.load.busyUntil = l.ticks + busySlowdown*uint64(l.h.cfg.ElectionTicks)
	}
}

func (l *loop) tickLoad() {
	if l.ticks%uint64(l.h.cfg.ElectionTicks) == 0 {
		l.load.bytes = 0
	}
}

// skipsTick reports whether the group's election clock skips this tick.
func (l *loop) skipsTick(g *group) bool {
	return l.ticks < l.load.busyUntil && g.lead != 0 && !g.leads && l.ticks%busySlowdown != 0
}
