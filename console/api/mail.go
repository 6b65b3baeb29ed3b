package api

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// storedMail serves the search for messages across accounts, and their removal. A search is a POST
// request because it is audited, and so that proxies do not log its query.
type storedMail struct{ s *Server }

func (m storedMail) register() {
	handle(m.s, route{pattern: "POST /mail/search", id: "search_mail", summary: "Find messages in accounts; repeat with after while there is a next page", needs: admin.MailSearch}, m.search)
	handle(m.s, route{pattern: "POST /mail/remove", id: "remove_mail", summary: "Remove messages that a search has found", needs: admin.MailRemove}, m.remove)
	handle(m.s, route{pattern: "POST /mail/undo", id: "undo_mail_removal", summary: "Undo a removal; repeat with after while there is a next page", needs: admin.MailUndo}, m.undo)
}

func (m storedMail) search(ctx context.Context, in *struct{ Body admin.MailSearchRequest }) (*response[admin.MailMatches], error) {
	page, err := call(ctx, m.s, ops.MailSearch, in.Body)
	page.Matches = orEmpty(page.Matches)
	return respond(page, err)
}

func (m storedMail) remove(ctx context.Context, in *struct{ Body admin.MailRemoveRequest }) (*response[admin.MailRemoval], error) {
	return respond(call(ctx, m.s, ops.MailRemove, in.Body))
}

func (m storedMail) undo(ctx context.Context, in *struct{ Body admin.MailUndoRequest }) (*response[admin.MailRestored], error) {
	return respond(call(ctx, m.s, ops.MailUndo, in.Body))
}
