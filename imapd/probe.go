package imapd

import (
	"net"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
)

// Probe restores frequent TCP keepalives for the accounts' clients that are connected to this
// Server, wherever their sessions run. Those that have vanished then stop counting toward PerUser
// within 150 seconds. It scans all connections, and does not wait for the result.
func (s *Server) Probe(accounts map[covey.AccountID]bool) {
	probe := func(id covey.AccountID, conn net.Conn) {
		if c := serve.From(conn); c != nil && accounts[id] {
			c.Probe()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for f := range s.preauths { // includes the clients whose sessions are relayed
		probe(covey.AccountID(f.account.Load()), f.raw)
	}
	for c := range s.sessions {
		probe(c.login.Account.ID, c.conn)
	}
}

// reportNearLimit has the account's clients probed. The caller must not hold s.mu.
func (s *Server) reportNearLimit(id covey.AccountID) {
	if s.cfg.NearLimit == nil {
		s.Probe(map[covey.AccountID]bool{id: true})
		return
	}
	s.cfg.NearLimit(id)
}
