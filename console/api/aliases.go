package api

import (
	"context"
	"net/http"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addAliases() {
	handle(s, route{pattern: "GET /aliases", id: "list_aliases", summary: "List aliases by domain and name", needs: admin.AliasList}, s.listAliases)
	handle(s, route{pattern: "POST /aliases", id: "create_alias", summary: "Create an alias", needs: admin.AliasAdd, status: http.StatusCreated}, s.createAlias)
	handle(s, route{pattern: "GET /aliases/{address}", id: "get_alias", summary: "Show an alias", needs: admin.AliasShow}, s.getAlias)
	handle(s, route{pattern: "PATCH /aliases/{address}", id: "update_alias", summary: "Replace an alias's targets or change its options", needs: admin.AliasSet}, s.updateAlias)
	handle(s, route{pattern: "DELETE /aliases/{address}", id: "delete_alias", summary: "Remove an alias", needs: admin.AliasRemove}, s.deleteAlias)
	handle(s, route{pattern: "PUT /aliases/{address}/targets/{target}", id: "add_alias_target", summary: "Add one target to an alias", needs: admin.AliasMembersAdd}, s.addTarget)
	handle(s, route{pattern: "DELETE /aliases/{address}/targets/{target}", id: "delete_alias_target", summary: "Remove one target from an alias", needs: admin.AliasMembersRemove}, s.deleteTarget)
	handle(s, route{pattern: "GET /aliases/{address}/members", id: "list_alias_members", summary: "List, search and count an alias's members", needs: admin.AliasMembers}, s.listMembers)
	handle(s, route{pattern: "PUT /aliases/{address}/senders/{target}", id: "add_alias_sender", summary: "Add a named sender; only those can then post to the alias", needs: admin.AliasSendersAdd}, s.addSender)
	handle(s, route{pattern: "DELETE /aliases/{address}/senders/{target}", id: "delete_alias_sender", summary: "Remove a named sender from an alias", needs: admin.AliasSendersRemove}, s.deleteSender)
}

type alias struct {
	Address        string   `json:"address"`
	Targets        []string `json:"targets"`
	List           bool     `json:"list" doc:"Members may not send as the alias."`
	MembersOnly    bool     `json:"members_only" doc:"Only members may send to the alias."`
	Source         string   `json:"source" enum:"local,external,withdrawn"`
	MissingTargets []string `json:"missing_targets,omitempty" doc:"Targets that receive no mail because their account or alias is gone. One whose address has a new owner is left out of targets."`
	Problem        string   `json:"problem,omitempty" doc:"Why some targets do not receive its mail."`
	Everyone       bool     `json:"everyone" doc:"The target @domain includes every account of the alias's domain that is not disabled."`
	Except         []string `json:"except,omitempty" doc:"The accounts that the target @domain leaves out."`
	NamedSenders   bool     `json:"named_senders" doc:"Only the senders may send to the alias, whatever members_only says."`
	Senders        []string `json:"senders,omitempty"`
	MissingSenders []string `json:"missing_senders,omitempty" doc:"Senders whose account is gone. One whose address has a new owner is left out of senders."`
	Warnings       []string `json:"warnings,omitempty" doc:"Likely mistakes, such as a mistyped domain. Left out in lists of aliases."`
}

func aliasOf(a admin.Alias) alias {
	return alias{
		Address: a.Address, Targets: orEmpty(a.Targets), List: valueOf(a.List), MembersOnly: valueOf(a.MembersOnly),
		Source: sources[a.Origin], MissingTargets: a.Missing, Problem: a.Problem, Warnings: a.Warnings,
		Everyone: valueOf(a.Everyone), Except: a.Except, NamedSenders: valueOf(a.NamedSenders), Senders: a.Senders, MissingSenders: a.MissingSenders,
	}
}

func (s *Server) listAliases(ctx context.Context, in *searchInput) (*response[page[alias]], error) {
	return search(ctx, s, ops.AliasList, in, func(a admin.Alias) (alias, string) { return aliasOf(a), a.Address })
}

func (s *Server) findAlias(ctx context.Context, address string) (alias, error) {
	a, err := call(ctx, s, ops.AliasShow, admin.Name{Name: address})
	return aliasOf(a), err
}

func (s *Server) getAlias(ctx context.Context, in *addressPath) (*response[alias], error) {
	return respond(s.findAlias(ctx, in.Address))
}

type newAlias struct {
	Address     string   `json:"address" doc:"@example.org is the domain's catch-all."`
	Targets     []string `json:"targets,omitempty" minItems:"1" nullable:"false" doc:"Required unless everyone is true."`
	Everyone    *bool    `json:"everyone,omitempty" doc:"Adds the target @domain. members_only is then true by default."`
	Except      []string `json:"except,omitempty" doc:"The accounts that the target @domain leaves out."`
	Senders     []string `json:"senders,omitempty" minItems:"1" doc:"The only accounts that may send to the alias."`
	List        *bool    `json:"list,omitempty"`
	MembersOnly *bool    `json:"members_only,omitempty"`
}

func (s *Server) createAlias(ctx context.Context, in *struct{ Body newAlias }) (*created[alias], error) {
	b := in.Body
	req := admin.Alias{Address: b.Address, Targets: b.Targets, List: b.List, MembersOnly: b.MembersOnly, Everyone: b.Everyone, Except: b.Except, Senders: b.Senders}
	if _, err := call(ctx, s, ops.AliasAdd, req); err != nil {
		return nil, err
	}
	a, err := s.findAlias(ctx, b.Address)
	return &created[alias]{location("/aliases", a.Address), a}, err
}

type aliasChange struct {
	Targets      []string `json:"targets,omitempty" minItems:"1"`
	Everyone     *bool    `json:"everyone,omitempty" doc:"Adds or removes the target @domain."`
	Except       []string `json:"except,omitempty" doc:"Replaces the accounts that the target @domain leaves out. It may be empty."`
	Senders      []string `json:"senders,omitempty" minItems:"1" doc:"Replaces the named senders, and turns named_senders on."`
	NamedSenders *bool    `json:"named_senders,omitempty" doc:"False deletes the named senders and lifts the limit."`
	List         *bool    `json:"list,omitempty"`
	MembersOnly  *bool    `json:"members_only,omitempty"`
}

func (s *Server) updateAlias(ctx context.Context, in *addressInput[aliasChange]) (*response[alias], error) {
	if b := in.Body; b.Targets != nil || b.List != nil || b.MembersOnly != nil || b.Everyone != nil || b.Except != nil || b.Senders != nil || b.NamedSenders != nil {
		req := admin.Alias{
			Address: in.Address, Targets: b.Targets, List: b.List, MembersOnly: b.MembersOnly, Everyone: b.Everyone, Senders: b.Senders, NamedSenders: b.NamedSenders,
			Except: b.Except,
		}
		if _, err := call(ctx, s, ops.AliasSet, req); err != nil {
			return nil, err
		}
	}
	return respond(s.findAlias(ctx, in.Address))
}

func (s *Server) deleteAlias(ctx context.Context, in *addressPath) (*noContent, error) {
	return do(ctx, s, ops.AliasRemove, admin.Name{Name: in.Address})
}

type targetPath struct {
	Address string `path:"address"`
	Target  string `path:"target"`
}

func (s *Server) addTarget(ctx context.Context, in *targetPath) (*noContent, error) {
	return do(ctx, s, ops.AliasMembersAdd, admin.Alias{Address: in.Address, Targets: []string{in.Target}})
}

func (s *Server) deleteTarget(ctx context.Context, in *targetPath) (*noContent, error) {
	return do(ctx, s, ops.AliasMembersRemove, admin.Alias{Address: in.Address, Targets: []string{in.Target}})
}

func (s *Server) addSender(ctx context.Context, in *targetPath) (*noContent, error) {
	return do(ctx, s, ops.AliasSendersAdd, admin.SendersRequest{Address: in.Address, Senders: []string{in.Target}})
}

func (s *Server) deleteSender(ctx context.Context, in *targetPath) (*noContent, error) {
	return do(ctx, s, ops.AliasSendersRemove, admin.SendersRequest{Address: in.Address, Senders: []string{in.Target}})
}

type aliasMember struct {
	Address   string           `json:"address"`
	Name      string           `json:"name,omitempty"`
	Kind      admin.MemberKind `json:"kind" enum:"account,alias,external,missing"`
	Automatic bool             `json:"automatic" doc:"It is a member as one of everyone in the domain, so removing it makes it an exception."`
}

type pageOfMembers struct {
	Items      []aliasMember `json:"items" nullable:"false"`
	NextCursor string        `json:"next_cursor,omitempty" doc:"Requests the next page. Only the last page has none."`
	Total      int           `json:"total" doc:"The number of members that are not missing, regardless of the search."`
}

type membersInput struct {
	Address string `path:"address"`
	Search  string `query:"search" maxLength:"400" doc:"Words of a name or an address."`
	Paging
}

func (s *Server) listMembers(ctx context.Context, in *membersInput) (*response[pageOfMembers], error) {
	pos, err := in.position()
	if err != nil {
		return nil, err
	}
	found, err := call(ctx, s, ops.AliasMembers, admin.MembersRequest{Address: in.Address, Search: in.Search, After: pos.Key, Limit: in.Limit})
	result := pageOfMembers{Items: []aliasMember{}, Total: found.Total}
	for _, m := range found.Members {
		result.Items = append(result.Items, aliasMember(m))
	}
	if found.Next != "" {
		result.NextCursor = position{Key: found.Next}.cursor()
	}
	return respond(result, err)
}
