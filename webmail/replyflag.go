package webmail

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// withOriginal calls do with the folder of the message that a letter answers, and with the flags that say so
// there. It does not if the letter answers none, or if that is gone. After an error only a mark is wrong.
func (v sendHandler) withOriginal(l *draft, do func(view *mailbox.View, mark mailbox.Flags) error) {
	how, source, _ := strings.Cut(l.Answers, " ")
	box, uid, folder, ok := parseSource(source)
	if !ok {
		return
	}
	flags := covey.Flags{System: covey.Answered}
	if how == "forward" || how == asAttachment {
		flags = covey.NewFlags(0, "$Forwarded")
	}
	view, err := v.mail.Open(v.r.Context(), folder)
	if err == nil {
		defer view.Close()
		if view.Mailbox().ID == box {
			err = do(view, mailbox.Flags{UIDs: []storage.UIDRange{{First: uid, Last: uid}}, Flags: flags})
		}
	}
	if err != nil {
		v.s.log.Debug("mark of an answered message", "err", err)
	}
}

// markAnswered marks the message that a letter answers, or takes the mark off.
func (v sendHandler) markAnswered(l *draft, op storage.FlagOp) {
	v.withOriginal(l, func(view *mailbox.View, mark mailbox.Flags) error {
		mark.Op = op
		_, err := view.Store(v.r.Context(), mark)
		return err
	})
}

// isAnswered reports whether the message that a letter answers has the mark.
func (v sendHandler) isAnswered(l *draft) (is bool) {
	v.withOriginal(l, func(view *mailbox.View, mark mailbox.Flags) error {
		return view.Messages(v.r.Context(), storage.Query{UIDs: mark.UIDs}, func(m *storage.Message) error {
			is = m.Flags.System&mark.Flags.System != 0 || slices.ContainsFunc(mark.Flags.Keywords, m.Flags.Has)
			return nil
		})
	})
	return is
}
