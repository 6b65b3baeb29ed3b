package api

import (
	"context"
	"net/http"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// mailRoutes serves the route table.
type mailRoutes struct{ s *Server }

func (m mailRoutes) register() {
	handle(m.s, route{pattern: "GET /routes", id: "list_routes", summary: "List the mail routes", needs: admin.RouteList}, m.list)
	handle(m.s, route{pattern: "POST /routes", id: "create_route", summary: "Add or replace a mail route", needs: admin.RouteAdd, status: http.StatusCreated}, m.create)
	handle(m.s, route{pattern: "POST /routes/test", id: "test_route", summary: "Explain where a message would go", needs: admin.RouteTest}, m.test)
	handle(m.s, route{pattern: "DELETE /routes/{kind}/{match}", id: "delete_route", summary: "Remove a mail route", needs: admin.RouteRemove}, m.remove)
}

func (m mailRoutes) list(ctx context.Context, in *Paging) (*response[page[admin.Route]], error) {
	list, err := call(ctx, m.s, ops.RouteList, admin.Empty{})
	if err != nil {
		return nil, err
	}
	return pageOf(list, *in, admin.Route.Name)
}

func (m mailRoutes) create(ctx context.Context, in *struct{ Body admin.RouteRequest }) (*response[admin.RouteChange], error) {
	return respond(call(ctx, m.s, ops.RouteAdd, in.Body))
}

func (m mailRoutes) test(ctx context.Context, in *struct{ Body admin.RouteQuery }) (*response[admin.RoutePath], error) {
	return respond(call(ctx, m.s, ops.RouteTest, in.Body))
}

type mailRoutePath struct {
	Kind  string `path:"kind"`
	Match string `path:"match" doc:"Write the slash of a network as %2F."`
}

func (m mailRoutes) remove(ctx context.Context, in *mailRoutePath) (*noContent, error) {
	return do(ctx, m.s, ops.RouteRemove, admin.RouteKey(*in))
}
