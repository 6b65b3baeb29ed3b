package logon

import "github.com/covey-mail/covey/directory"

// A Register tracks open sessions. *Service implements it.
type Register interface {
	// Begin records a new session for an account that logged in over c. The caller must call ended
	// once when the session ends. A session authenticated by another node is recorded by that node
	// instead. Neither call blocks.
	Begin(c Conn, a directory.Account) (ended func())
}

// NoRegister is a Register that records nothing.
type NoRegister struct{}

// Begin implements Register.
func (NoRegister) Begin(Conn, directory.Account) (ended func()) { return func() {} }

// Begin implements Register by recording the session in Config.History.
func (s *Service) Begin(c Conn, a directory.Account) (ended func()) {
	end := s.cfg.History.Begin(a.ID, c.client(a), a.Session)
	return func() {
		end()
		s.sessions.forget(a.Session)
	}
}
