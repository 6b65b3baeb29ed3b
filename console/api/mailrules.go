package api

import (
	"context"
	"net/http"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// mailRules serves the rules for incoming and outgoing mail.
type mailRules struct{ s *Server }

func (m mailRules) register() {
	handle(m.s, route{pattern: "GET /rules", id: "list_rules", summary: "List the mail rules in the order in which they apply", needs: admin.RuleList}, m.list)
	handle(m.s, route{pattern: "POST /rules", id: "create_rule", summary: "Add or replace a mail rule", needs: admin.RuleAdd, status: http.StatusCreated, large: true}, m.create)
	handle(m.s, route{pattern: "POST /rules/test", id: "test_rules", summary: "Show what the rules would do with a message", needs: admin.RuleTest, large: true}, m.test)
	handle(m.s, route{pattern: "DELETE /rules/{rule}", id: "delete_rule", summary: "Remove a mail rule", needs: admin.RuleRemove}, m.remove)
}

func (m mailRules) list(ctx context.Context, in *Paging) (*response[page[admin.CountedRule]], error) {
	table, err := call(ctx, m.s, ops.RuleList, admin.Empty{})
	if err != nil {
		return nil, err
	}
	result, err := pageOf(table.Rules, *in, func(admin.CountedRule) string { return "" }) // equal keys keep the order
	if err != nil {
		return nil, err
	}
	if table.Incomplete {
		result.Body.Notes = []string{"A node did not respond, so the numbers of matches may be too low."}
	}
	return result, nil
}

func (m mailRules) create(ctx context.Context, in *struct{ Body admin.RuleRequest }) (*response[admin.RuleChange], error) {
	return respond(call(ctx, m.s, ops.RuleAdd, in.Body))
}

func (m mailRules) test(ctx context.Context, in *struct{ Body admin.RuleQuery }) (*response[admin.RuleResult], error) {
	return respond(call(ctx, m.s, ops.RuleTest, in.Body))
}

type mailRulePath struct {
	Name string `path:"rule"`
}

func (m mailRules) remove(ctx context.Context, in *mailRulePath) (*noContent, error) {
	return do(ctx, m.s, ops.RuleRemove, admin.Name{Name: in.Name})
}
