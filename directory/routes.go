package directory

import "github.com/covey-mail/covey/internal/routing"

// Routes returns the route table in the local replica. It takes no lock, so it can be called for each message.
func (s *Service) Routes() *routing.Table { return s.state.routes.Load() }
