package outbound

import (
	"slices"

	"github.com/covey-mail/covey/storage"
)

// dropRecalled removes the scheduled messages that their authors have canceled by deleting their
// copies, and returns the remaining due messages. The check happens when a message becomes due, not
// when the copy is deleted, because until then the copy can be restored from Trash.
func (d *dispatcher) dropRecalled(t *leaderTerm, shard storage.Reader, due []storage.OutgoingMessage) (rest []storage.OutgoingMessage, err error) {
	rest = slices.DeleteFunc(due, func(m storage.OutgoingMessage) bool {
		recalled := false
		if err == nil && !m.NotBefore.IsZero() && m.Recipients[0].Tries == 0 {
			recalled, err = d.dropIfRecalled(t, shard, &m)
		}
		return recalled
	})
	return rest, err
}

// dropIfRecalled removes a scheduled message that its author has canceled, and reports whether it
// did.
func (d *dispatcher) dropIfRecalled(t *leaderTerm, shard storage.Reader, m *storage.OutgoingMessage) (bool, error) {
	list, err := shard.Letters(m.Account, m.Number-1, 1)
	if err != nil || len(list) == 0 || list[0].Number != m.Number || !list[0].Recalled() {
		return false, err
	}
	_, err = d.propose(t, storage.ChangeOutgoing{Selection: storage.Selection{Message: m.Number}, Change: storage.Remove, Time: d.cfg.Now()})
	if err != nil {
		return false, err
	}
	d.cfg.Logger.Info("send canceled", "delivery", m.ID.String(), "from", m.Sender, "rcpts", len(list[0].Recipients))
	return true, nil
}
