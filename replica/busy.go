package replica

// On a node that receives data at full speed, the loop and the goroutines that read from peers may
// be starved of CPU for a second, and so may the nodes that send the data. An election would only
// add load, so followers on a busy node wait longer for a heartbeat. A dead or frozen leader is
// still replaced quickly, because its connections break (see Suspect).

const (
	// busyBytes is the volume of entries per election timeout at which a node counts as busy.
	busyBytes = 8 << 20

	// busySlowdown multiplies a follower's election timeout on a busy node.
	busySlowdown = 3
)

// A loadMeter detects whether the node is busy. It is owned by the loop.
type loadMeter struct {
	bytes     int64  // entry bytes in the current election timeout
	busyUntil uint64 // the node counts as busy until this tick
}

// noteLoad counts the bytes of entries that are about to be written.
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
	return l.ticks < l.load.busyUntil && g.leader != 0 && !g.isLeader && l.ticks%busySlowdown != 0
}
