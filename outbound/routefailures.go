package outbound

import (
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey/storage"
)

// routeFailures has a reply for each route, by name, that has deferred mail. It is read from the queue, so
// that it outlasts a restart, and ends when the mail has left.
type routeFailures map[string]string

func (f routeFailures) add(cfg *Config, m *storage.OutgoingMessage) {
	for _, to := range m.Recipients {
		if !isDeferredByServer(to) {
			continue
		}
		if key := cfg.routeOf(cfg.routes(), m, &to); key != "" {
			f[key.name()] = to.Reply
		}
	}
}

func isDeferredByServer(to storage.OutgoingRecipient) bool {
	if to.State != storage.Waiting && to.State != storage.Trying || to.Held || to.Tries == 0 {
		return false
	}
	ownReplies := []string{"", overLimitReply, onHold.text, routeChanged.text}
	return !slices.Contains(ownReplies, to.Reply) && !strings.HasPrefix(to.Reply, keptPrefix)
}

// FailingRoutes returns a reply for each route, by name, with deferred mail in a shard that this node leads.
func (s *Service) FailingRoutes() map[string]string {
	s.dispatcher.mu.Lock()
	defer s.dispatcher.mu.Unlock()
	return maps.Clone(s.dispatcher.failing)
}
