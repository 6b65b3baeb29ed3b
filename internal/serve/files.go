package serve

import "sync/atomic"

// A FilePool counts the file descriptors that the connections of several listeners use. It is safe
// for concurrent use.
type FilePool struct {
	Limit int64
	used  atomic.Int64
}

// takeFilesLocked counts the descriptors of c, which the gate has admitted, or returns false if there
// are none to spare.
func (l *Listener) takeFilesLocked(c *Conn) bool {
	pool := l.cfg.Files
	if pool == nil {
		return true
	}
	own := l.cfg.OwnConns
	if !l.gate.mayUseReserve(c.remote, c.accepted) {
		own -= own / 8
	}
	used := pool.used.Add(int64(l.cfg.ConnFiles))
	if used <= pool.Limit || l.gate.open <= own {
		return true
	}
	l.returnFiles()
	return false
}

func (l *Listener) returnFiles() {
	if pool := l.cfg.Files; pool != nil {
		pool.used.Add(-int64(l.cfg.ConnFiles))
	}
}

// takeSpare counts the descriptor of a waiting connection. It returns false rather than use the last
// quarter of the pool, which is for admitted connections. A nil pool has no limit.
func (p *FilePool) takeSpare() bool {
	if p == nil || p.used.Add(1) <= p.Limit/4*3 {
		return true
	}
	p.returnSpare()
	return false
}

func (p *FilePool) returnSpare() {
	if p != nil {
		p.used.Add(-1)
	}
}
