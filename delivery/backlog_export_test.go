package delivery

import "github.com/covey-mail/covey"

// AddBacklog spares a test from sending 100 MiB to a full account.
func AddBacklog(s *Service, id covey.AccountID, size int64) { s.backlog.addTo(id, size) }
