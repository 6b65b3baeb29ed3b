package outbound

import (
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage"
)

const (
	senderStoppedReply = "the sending node stopped; the remote server may or may not have received the message"
	unreadableReply    = "the queued message is temporarily unreadable"
	routeUnknownReply  = "cannot choose a route: the directory is temporarily unreadable"
)

// routeFailures has a reply for each route, by name, that has deferred mail. It is read from the queue, so
// that it outlasts a restart, and ends when the mail has left.
type routeFailures map[string]string

func (f routeFailures) add(cfg *Config, m *storage.OutgoingMessage) {
	for _, to := range m.Recipients {
		if !isDeferredByServer(to) {
			continue
		}
		key := cfg.routeOf(cfg.routes(), m, &to)
		if to.IsJournal() { // a report has no sender, and goes to today's archive
			journal, _ := cfg.routes().Get(routing.Journal, to.Forward.Journal.Domain)
			report := storage.OutgoingRecipient{Addressee: storage.Addressee{Domain: journal.Archive.Domain}}
			key = cfg.routeOf(cfg.routes(), new(storage.OutgoingMessage), &report)
		}
		if key != "" && !key.isLocal() {
			f[key.name()] = to.Reply
		} else if to.ForApplication() {
			f[routing.RemovedApplication+to.Domain] = to.Reply
		}
	}
}

func isDeferredByServer(to storage.OutgoingRecipient) bool {
	if to.State != storage.Waiting && to.State != storage.Trying || to.Held || to.Tries == 0 {
		return false
	}
	ownReplies := []string{
		keptPrefix, overLimitReply, onHold.text, routeChanged.text, fixedtext.AccountReleased, fixedtext.DomainResumed,
		senderStoppedReply, unreadableReply, routeUnknownReply, mailboxFullReply, directory.ErrMigrating.Error(),
	}
	return to.Reply != "" && !slices.ContainsFunc(ownReplies, func(own string) bool { return strings.Contains(to.Reply, own) })
}

// FailingRoutes returns a reply for each route, by name, with deferred mail in a shard that this node leads,
// and for each application that this node could not ask about a recipient.
func (s *Service) FailingRoutes() map[string]string {
	failing := make(routeFailures)
	s.verifier.addFailures(failing)
	s.dispatcher.mu.Lock()
	defer s.dispatcher.mu.Unlock()
	maps.Copy(failing, s.dispatcher.failing)
	return failing
}
