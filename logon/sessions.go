package logon

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/covey-mail/covey"
)

// sessions assigns session numbers. It also tracks the sessions ended with EndSession until their
// protocol server has closed them.
type sessions struct {
	last     atomic.Uint64
	anyEnded atomic.Bool // fast path: ended is usually empty

	mu    sync.Mutex // guards ended
	ended map[uint64]struct{}
}

// newSessions starts numbering at a random value, so that a number on a stale web page is unlikely
// to match a new session after a restart.
func newSessions() *sessions {
	s := &sessions{ended: make(map[uint64]struct{})}
	s.last.Store(uint64(rand.Uint32()) << 16)
	return s
}

func (s *sessions) next() uint64 { return s.last.Add(1) }

// isEnded reports whether EndSession was called for a session.
func (s *sessions) isEnded(number uint64) bool {
	if !s.anyEnded.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.ended[number]
	return ok
}

func (s *sessions) end(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended[number] = struct{}{}
	s.anyEnded.Store(true)
}

// forget removes a closed session.
func (s *sessions) forget(number uint64) {
	if !s.anyEnded.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.ended, number)
	s.anyEnded.Store(len(s.ended) > 0)
}

// EndSession ends a session that this node authenticated, even if it is proxied to another node.
// number is history.Logon.Session. EndSession returns NotFound if the account has no such session
// on this node.
func (s *Service) EndSession(id covey.AccountID, number uint64) error {
	if !s.cfg.History.IsOpen(id, number) {
		return covey.Errorf(covey.NotFound, "account %d has no session %d on this node", id, number)
	}
	s.sessions.end(number)
	if !s.cfg.History.IsOpen(id, number) { // closed concurrently; forget may already have run
		s.sessions.forget(number)
	}
	if s.cfg.Ended != nil {
		s.cfg.Ended()
	}
	return nil
}
