package api

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addExceptions() {
	const forwarders, lists = "/dmarc-exceptions", "/accounts/{address}/dmarc-exceptions"
	handle(s, route{pattern: "GET " + forwarders, id: "list_exempt_forwarders", summary: "List the forwarding domains whose mail is exempt from DMARC", needs: admin.JunkExceptions}, s.listForwarders)
	handle(s, route{pattern: "PUT " + forwarders + "/{domain}", id: "exempt_forwarder", summary: "Exempt a forwarding domain's mail from DMARC, for all accounts", needs: admin.JunkExempt}, s.exemptForwarder)
	handle(s, route{pattern: "DELETE " + forwarders + "/{domain}", id: "unexempt_forwarder", summary: "Remove the exception for a forwarding domain", needs: admin.JunkUnexempt}, s.unexemptForwarder)
	handle(s, route{pattern: "GET " + lists, id: "list_exempt_lists", summary: "List the mailing lists that are exempt from DMARC for an account", needs: admin.JunkExceptions}, s.listExemptLists)
	handle(s, route{pattern: "PUT " + lists + "/{domain}/{list_id}", id: "exempt_list", summary: "Exempt a mailing list from DMARC for an account", needs: admin.JunkExempt}, s.exemptList)
	handle(s, route{pattern: "DELETE " + lists + "/{domain}/{list_id}", id: "unexempt_list", summary: "Remove an account's exception for a mailing list", needs: admin.JunkUnexempt}, s.unexemptList)
}

type dmarcException struct {
	Domain string `json:"domain" doc:"The domain for which the forwarder passes SPF or DKIM, or with which the mailing list signs."`
	ListID string `json:"list_id,omitempty" doc:"The mailing list's ID, from its List-Id header."`
}

func (s *Server) listExceptions(ctx context.Context, account string, paging Paging) (*response[page[dmarcException]], error) {
	list, err := call(ctx, s, ops.JunkExceptions, admin.Name{Name: account})
	if err != nil {
		return nil, err
	}
	items := convert(list, func(e admin.JunkException) dmarcException { return dmarcException{e.Domain, e.ListID} })
	return pageOf(items, paging, func(e dmarcException) string { return e.Domain + " " + e.ListID })
}

type listForwardersInput struct{ Paging }

func (s *Server) listForwarders(ctx context.Context, in *listForwardersInput) (*response[page[dmarcException]], error) {
	return s.listExceptions(ctx, "", in.Paging)
}

type forwarderPath struct {
	Domain string `path:"domain"`
}

func (s *Server) exemptForwarder(ctx context.Context, in *forwarderPath) (*noContent, error) {
	return do(ctx, s, ops.JunkExempt, admin.JunkException{Domain: in.Domain})
}

func (s *Server) unexemptForwarder(ctx context.Context, in *forwarderPath) (*noContent, error) {
	return do(ctx, s, ops.JunkUnexempt, admin.JunkException{Domain: in.Domain})
}

type listExemptListsInput struct {
	Address string `path:"address"`
	Paging
}

func (s *Server) listExemptLists(ctx context.Context, in *listExemptListsInput) (*response[page[dmarcException]], error) {
	return s.listExceptions(ctx, in.Address, in.Paging)
}

type exemptListPath struct {
	Name   string `path:"address"`
	Domain string `path:"domain"`
	ListID string `path:"list_id"`
}

func (s *Server) exemptList(ctx context.Context, in *exemptListPath) (*noContent, error) {
	return do(ctx, s, ops.JunkExempt, admin.JunkException(*in))
}

func (s *Server) unexemptList(ctx context.Context, in *exemptListPath) (*noContent, error) {
	return do(ctx, s, ops.JunkUnexempt, admin.JunkException(*in))
}
