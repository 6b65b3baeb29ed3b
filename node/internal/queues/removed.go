package queues

import (
	"fmt"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// explainRemoved corrects the replies that blame a migration which cannot finish, because the account
// was removed.
func (s *Service) explainRemoved(desc *admin.Outgoing, m *storage.OutgoingMessage) {
	for i := range desc.Recipients {
		rcpt := &m.Recipients[i]
		if rcpt.State != storage.Waiting || !strings.Contains(rcpt.Reply, directory.ErrMigrating.Error()) {
			continue
		}
		removed, err := s.cfg.Directory.RetainedByID(rcpt.Forward.Member)
		if err != nil || !removed.Migrating {
			continue
		}
		desc.Recipients[i].Reply = fmt.Sprintf(
			"the account was removed: delivery continues after `covey undelete id:%d`, and the message bounces if the account is purged", removed.ID)
	}
}
