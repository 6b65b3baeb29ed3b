package api

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addShares() {
	handle(s, route{pattern: "GET /accounts/{address}/shares", id: "list_shares", summary: "List who has access to a mailbox, and the mailboxes that the account has access to", needs: admin.UserShares}, s.listShares)
	handle(s, route{pattern: "PUT /accounts/{address}/shares/{delegate}", id: "set_share", summary: "Give another account access to a mailbox, or change that access", needs: admin.UserShare}, s.setShare)
	handle(s, route{pattern: "DELETE /accounts/{address}/shares/{delegate}", id: "delete_share", summary: "Remove an account's access to a mailbox", needs: admin.UserUnshare}, s.deleteShare)
	calendarShareRoutes{s}.add()
}

type share struct {
	Address  string `json:"address" doc:"The shared mailbox."`
	Delegate string `json:"delegate" doc:"The account that has access."`
	ReadOnly bool   `json:"read_only"`
	SendAs   bool   `json:"send_as"`
}

type listSharesInput struct {
	Address string `path:"address"`
	Paging
}

func (s *Server) listShares(ctx context.Context, in *listSharesInput) (*response[page[share]], error) {
	list, err := call(ctx, s, ops.UserShares, admin.Name{Name: in.Address})
	if err != nil {
		return nil, err
	}
	return pageOf(convert(list, func(a admin.Share) share { return share(a) }), in.Paging, func(a share) string { return a.Address + " " + a.Delegate })
}

type newShare struct {
	ReadOnly bool `json:"read_only,omitempty" doc:"Allow reading only. Otherwise the delegate can also flag, move and delete mail."`
	SendAs   bool `json:"send_as,omitempty" doc:"Allow sending from the mailbox's addresses."`
}

type setShareInput struct {
	Address  string `path:"address"`
	Delegate string `path:"delegate"`
	Body     newShare
}

func (s *Server) setShare(ctx context.Context, in *setShareInput) (*response[share], error) {
	a, err := call(ctx, s, ops.UserShare, admin.Share{Address: in.Address, Delegate: in.Delegate, ReadOnly: in.Body.ReadOnly, SendAs: in.Body.SendAs})
	return respond(share(a), err)
}

type sharePath struct {
	Address  string `path:"address"`
	Delegate string `path:"delegate"`
}

func (s *Server) deleteShare(ctx context.Context, in *sharePath) (*noContent, error) {
	return do(ctx, s, ops.UserUnshare, admin.UnshareRequest{Address: in.Address, Delegate: in.Delegate})
}
