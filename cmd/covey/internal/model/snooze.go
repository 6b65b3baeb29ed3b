package model

import (
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/nodetest"
	"github.com/covey-mail/covey/transfer"
)

// snooze is "snooze PERSON MESSAGE". It snoozes one copy in webmail, for longer than a run takes.
func (w *world) snooze(args []string) bool {
	return w.withMessage(args, func(p *person, _ *mailclient.Conn, s stored) {
		w.must(w.front().Snooze(p.address, p.name, strings.Trim(s.folder, `"`), covey.UID(s.uid)))
		p.snoozed = append(p.snoozed, s.item)
	})
}

// wake is "wake PERSON". It makes the person's snoozed messages due.
func (w *world) wake(args []string) bool {
	p := w.user(args[0])
	if p == nil || len(p.snoozed) == 0 {
		return false
	}
	count := func(list []stored, it item, folder string) int {
		return len(slices.DeleteFunc(slices.Clone(list), func(s stored) bool { return s.item != it || strings.Trim(s.folder, `"`) != folder }))
	}
	account, before := transfer.Account{ID: p.id, Shard: p.shard}, w.checkMailbox(p)
	_, err := w.front().SetSnoozes(w.t.Context(), account, time.Now())
	w.must(err)
	nodetest.WaitFor(w.t, "no snoozed message is due", func() bool {
		n, err := w.front().SetSnoozes(w.t.Context(), account, time.Time{})
		return n == 0 && err == nil
	})
	after := w.checkMailbox(p)
	for _, it := range p.snoozed {
		// A restore from an earlier backup may have put it elsewhere.
		if count(before, it, "Snoozed") > 0 && count(after, it, "INBOX") <= count(before, it, "INBOX") {
			w.failf(nothingLost, "snoozed %s did not return to the Inbox of %s", it, p.name)
		}
	}
	p.snoozed = nil
	return true
}

// undeleteToInbox is "undelete-to-inbox PERSON".
func (w *world) undeleteToInbox(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil {
		return false
	}
	w.twice(p, func() { w.covey("undelete", p.idName(), "--to-inbox") }, func() {
		for _, b := range p.mail {
			b.recover(b.kept, b.total)
		}
	})
	return true
}
