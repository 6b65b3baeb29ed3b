package api

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addSpam() {
	const account = "/accounts/{address}/spam"
	handle(s, route{pattern: "GET /spam", id: "get_spam_filter", summary: "Show the state of the built-in spam filter", needs: admin.SpamStatus}, s.getSpamFilter)
	handle(s, route{pattern: "POST /spam/train", id: "train_spam_filter", summary: "Train the spam filter on the mail of all accounts", needs: admin.SpamLearn, long: true}, s.trainOnAll)
	handle(s, route{pattern: "DELETE /spam/lessons", id: "reset_spam_filter", summary: "Make the spam filter forget all lessons", needs: admin.SpamReset, long: true}, s.forgetAll)
	handle(s, route{pattern: "GET /spam/senders", id: "list_senders", summary: "List the senders that are allowed or blocked for all accounts", needs: admin.JunkList}, s.listClusterSenders)
	handle(s, route{pattern: "PUT /spam/senders/{sender}", id: "set_sender", summary: "Allow or block an address or domain for all accounts", needs: admin.JunkSetList}, s.setClusterSender)
	handle(s, route{pattern: "DELETE /spam/senders/{sender}", id: "delete_sender", summary: "Remove a sender from the lists for all accounts", needs: admin.JunkSetList}, s.deleteClusterSender)

	handle(s, route{pattern: "POST " + account + "/train", id: "train_on_account", summary: "Train the spam filter on an account's mail", needs: admin.SpamTrain, long: true}, s.trainOnAccount)
	handle(s, route{pattern: "DELETE " + account + "/lessons", id: "reset_account_lessons", summary: "Make the spam filter forget an account's lessons", needs: admin.SpamReset}, s.forgetAccount)
	handle(s, route{pattern: "GET " + account + "/senders", id: "list_account_senders", summary: "List an account's allowed, blocked and reported senders", needs: admin.JunkList}, s.listAccountSenders)
	handle(s, route{pattern: "PUT " + account + "/senders/{sender}", id: "set_account_sender", summary: "Allow or block an address or domain for an account", needs: admin.JunkSetList}, s.setAccountSender)
	handle(s, route{pattern: "DELETE " + account + "/senders/{sender}", id: "delete_account_sender", summary: "Remove a sender that an admin listed for an account", needs: admin.JunkSetList}, s.deleteAccountSender)
	handle(s, route{pattern: "GET " + account, id: "get_spam_filing", summary: "Show whether an account's spam is filed in Junk", needs: admin.JunkList}, s.getFiling)
	handle(s, route{pattern: "PATCH " + account, id: "update_spam_filing", summary: "Change whether an account's spam is filed in Junk", needs: admin.JunkFiling}, s.updateFiling)
}

type lessons struct {
	Good int `json:"good"`
	Spam int `json:"spam"`
}

type spamFilter struct {
	Active   bool    `json:"active" doc:"The filter has enough lessons to score mail."`
	Lessons  lessons `json:"lessons" doc:"The messages that it has learned from."`
	Required int     `json:"required" doc:"How many lessons of each class it needs."`
	Advice   string  `json:"advice,omitempty" doc:"How to make it active."`
	Error    string  `json:"error,omitempty" doc:"Why it may be out of date."`
}

func (s *Server) getSpamFilter(ctx context.Context, _ *noInput) (*response[spamFilter], error) {
	f, err := call(ctx, s, ops.SpamStatus, admin.Empty{})
	return respond(spamFilter{Active: f.Active, Lessons: lessons(f.Lessons), Required: f.Required, Advice: f.Advice, Error: f.Error}, err)
}

func respondLessons(n admin.Lessons, err error) (*response[lessons], error) {
	return respond(lessons(n), err)
}

func (s *Server) trainOnAll(ctx context.Context, _ *noInput) (*response[lessons], error) {
	return respondLessons(call(ctx, s, ops.SpamLearn, admin.SpamLearnRequest{All: true}))
}

func (s *Server) trainOnAccount(ctx context.Context, in *addressPath) (*response[lessons], error) {
	return respondLessons(call(ctx, s, ops.SpamTrain, admin.Name{Name: in.Address}))
}

func (s *Server) forgetAll(ctx context.Context, _ *noInput) (*response[lessons], error) {
	return respondLessons(call(ctx, s, ops.SpamReset, admin.SpamResetRequest{All: true}))
}

func (s *Server) forgetAccount(ctx context.Context, in *addressPath) (*response[lessons], error) {
	return respondLessons(call(ctx, s, ops.SpamReset, admin.SpamResetRequest{Name: in.Address}))
}

type listedSender struct {
	Sender string `json:"sender" doc:"An address or a domain."`
	List   string `json:"list" enum:"allow,block,marked" doc:"Marked senders are those whose mail the user reported as spam."`
	Owner  string `json:"owner" enum:"operator,user" doc:"Only users can remove their own entries."`
}

func (s *Server) listSenders(ctx context.Context, account string, paging Paging) (*response[page[listedSender]], error) {
	list, err := call(ctx, s, ops.JunkList, admin.Name{Name: account})
	if err != nil {
		return nil, err
	}
	items := convert(list, func(e admin.JunkEntry) listedSender { return listedSender(e) })
	return pageOf(items, paging, func(e listedSender) string { return e.Sender + " " + e.Owner + " " + e.List })
}

func (s *Server) listClusterSenders(ctx context.Context, in *struct{ Paging }) (*response[page[listedSender]], error) {
	return s.listSenders(ctx, "", in.Paging)
}

type listAccountSendersInput struct {
	Address string `path:"address"`
	Paging
}

func (s *Server) listAccountSenders(ctx context.Context, in *listAccountSendersInput) (*response[page[listedSender]], error) {
	return s.listSenders(ctx, in.Address, in.Paging)
}

type senderList struct {
	List string `json:"list" enum:"allow,block"`
}

type senderPath struct {
	Sender string `path:"sender"`
}

type setSenderInput struct {
	Sender string `path:"sender"`
	Body   senderList
}

func (s *Server) setClusterSender(ctx context.Context, in *setSenderInput) (*noContent, error) {
	return do(ctx, s, ops.JunkSetList, admin.JunkListRequest{List: in.Body.List, Senders: []string{in.Sender}})
}

func (s *Server) deleteClusterSender(ctx context.Context, in *senderPath) (*noContent, error) {
	return do(ctx, s, ops.JunkSetList, admin.JunkListRequest{Senders: []string{in.Sender}})
}

type accountSenderPath struct {
	Address string `path:"address"`
	Sender  string `path:"sender"`
}

type setAccountSenderInput struct {
	Address string `path:"address"`
	Sender  string `path:"sender"`
	Body    senderList
}

func (s *Server) setAccountSender(ctx context.Context, in *setAccountSenderInput) (*noContent, error) {
	return do(ctx, s, ops.JunkSetList, admin.JunkListRequest{Name: in.Address, List: in.Body.List, Senders: []string{in.Sender}})
}

func (s *Server) deleteAccountSender(ctx context.Context, in *accountSenderPath) (*noContent, error) {
	return do(ctx, s, ops.JunkSetList, admin.JunkListRequest{Name: in.Address, Senders: []string{in.Sender}})
}

type spamFiling struct {
	Filed    bool   `json:"filed" doc:"Spam is filed in Junk. This results from the other fields."`
	Filing   string `json:"filing" enum:"on,off,default" doc:"The account's setting."`
	Cluster  bool   `json:"cluster" doc:"The cluster's setting."`
	POP3Only bool   `json:"pop_only" doc:"The account is read only with POP3, so the default is off."`
}

func (s *Server) getFiling(ctx context.Context, in *addressPath) (*response[spamFiling], error) {
	f, err := call(ctx, s, ops.JunkFiling, admin.JunkFilingRequest{Name: in.Address})
	return respond(spamFiling(f), err)
}

type spamFilingChange struct {
	Filing string `json:"filing" enum:"on,off,default"`
}

func (s *Server) updateFiling(ctx context.Context, in *addressInput[spamFilingChange]) (*response[spamFiling], error) {
	f, err := call(ctx, s, ops.JunkFiling, admin.JunkFilingRequest{Name: in.Address, Filing: in.Body.Filing})
	return respond(spamFiling(f), err)
}
