package webmail

import (
	"context"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

func useOf(box *storage.Mailbox) storage.SpecialUse    { return mailbox.UseOf(box) }
func guessUse(box *storage.Mailbox) storage.SpecialUse { return mailbox.LikelyUse(box) }

func specialFolderName(all []mailbox.Folder, use storage.SpecialUse) string {
	return mailbox.NameFor(all, use)
}

func sourceOf(ctx context.Context, view *mailbox.View, m *storage.Message) message.Source {
	return view.Source(ctx, m)
}

func mergeRanges(list []storage.UIDRange) []storage.UIDRange { return uidset.Normalize(list) }
