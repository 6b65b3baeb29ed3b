package api

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addSending() {
	handle(s, route{pattern: "GET /held-accounts", id: "list_held_accounts", summary: "List the accounts whose outbound mail is on hold", needs: admin.SendingHeld}, s.listHeldAccounts)
	handle(s, route{pattern: "GET /accounts/{address}/sending", id: "get_sending", summary: "Show an account's sending limits and hold", needs: admin.SendingShow}, s.getSending)
	handle(s, route{pattern: "POST /accounts/{address}/sending/hold", id: "hold_account", summary: "Hold an account's outbound and scheduled mail", needs: admin.SendingHold}, s.holdAccount)
	handle(s, route{pattern: "POST /accounts/{address}/sending/release", id: "release_account", summary: "End an account's hold and send its held mail", needs: admin.SendingRelease}, s.endHold(ops.SendingRelease))
	handle(s, route{pattern: "POST /accounts/{address}/sending/remove", id: "remove_held_mail", summary: "Delete an account's held mail without bounces, and end its hold", needs: admin.SendingRemove}, s.endHold(ops.SendingRemove))
	handle(s, route{pattern: "GET /sending-limits", id: "list_sending_limits", summary: "List the accounts and domains that have their own sending limits", needs: admin.SendingLimits}, s.listSendLimits)
	handle(s, route{pattern: "PATCH /sending-limits/{name}", id: "update_sending_limits", summary: "Change the sending limits of an account, or of each account in a domain", needs: admin.SendingSetLimits}, s.setSendLimits)
}

type accountHold struct {
	Address string    `json:"address"`
	Reason  string    `json:"reason"`
	Since   time.Time `json:"since"`
	Ending  bool      `json:"ending" doc:"A release or removal is in progress, or has failed and must be repeated."`

	FormerID covey.AccountID `json:"former_id,omitempty" doc:"Present if the account has been removed. Use id:N in place of its address."`

	PlacedBy admin.HoldOrigin `json:"placed_by,omitempty" doc:"Present in a domain with a plan: operator, domain-admin or limit. Only an operator can end an operator's hold."`
}

func (s *Server) listHeldAccounts(ctx context.Context, in *Paging) (*response[page[accountHold]], error) {
	list, err := call(ctx, s, ops.SendingHeld, admin.Empty{})
	if err != nil {
		return nil, err
	}
	return pageOf(convert(list, func(h admin.AccountHold) accountHold { return accountHold(h) }), *in, func(h accountHold) string { return admin.AccountHold(h).Name() })
}

type sendLimits struct {
	Hourly  int `json:"hourly" doc:"External recipients per hour; 0 for no limit, -1 for the default."`
	Daily   int `json:"daily" doc:"External recipients per day; 0 for no limit, -1 for the default."`
	Bounces int `json:"bounce_percent" doc:"Percentage of recipients that may bounce; 0 for no limit, -1 for the default."`
}

type sending struct {
	Limits         sendLimits   `json:"limits" doc:"The limits in effect."`
	Hold           *accountHold `json:"hold,omitempty" doc:"Present while the account is on hold."`
	HeldMessages   int          `json:"held_messages"`
	HeldRecipients int          `json:"held_recipients"`
}

type sendingPath struct {
	Address string `path:"address"`
}

func (s *Server) getSending(ctx context.Context, in *sendingPath) (*response[sending], error) {
	a, err := call(ctx, s, ops.SendingShow, admin.Name{Name: in.Address})
	return respond(sending{Limits: sendLimits(a.Limits), Hold: (*accountHold)(a.Hold), HeldMessages: a.Messages, HeldRecipients: a.Recipients}, err)
}

type newHold struct {
	Reason string `json:"reason,omitempty" maxLength:"128" doc:"The user also sees it."`
}

type holdAccountInput struct {
	Address string `path:"address"`
	Body    *newHold
}

func (s *Server) holdAccount(ctx context.Context, in *holdAccountInput) (*noContent, error) {
	return do(ctx, s, ops.SendingHold, admin.HoldAccountRequest{Address: in.Address, Reason: valueOf(in.Body).Reason})
}

func (s *Server) endHold(op ops.Op[admin.Name, admin.HeldMail]) func(context.Context, *sendingPath) (*response[queueTally], error) {
	return func(ctx context.Context, in *sendingPath) (*response[queueTally], error) {
		res, err := call(ctx, s, op, admin.Name{Name: in.Address})
		return respond(queueTally{Messages: res.Messages, Recipients: res.Recipients}, err)
	}
}

type sendLimitOverride struct {
	Name   string     `json:"name" doc:"An address or a domain."`
	Limits sendLimits `json:"limits"`
}

func (s *Server) listSendLimits(ctx context.Context, in *Paging) (*response[page[sendLimitOverride]], error) {
	list, err := call(ctx, s, ops.SendingLimits, admin.Empty{})
	if err != nil {
		return nil, err
	}
	items := convert(list, func(o admin.SendLimitOverride) sendLimitOverride {
		return sendLimitOverride{o.Name, sendLimits(o.SendLimits)}
	})
	return pageOf(items, *in, func(o sendLimitOverride) string { return o.Name })
}

type sendLimitsChange struct {
	Hourly  *int `json:"hourly,omitempty" minimum:"-1" doc:"External recipients per hour; 0 for no limit, -1 for the default."`
	Daily   *int `json:"daily,omitempty" minimum:"-1" doc:"External recipients per day; 0 for no limit, -1 for the default."`
	Bounces *int `json:"bounce_percent,omitempty" minimum:"-1" maximum:"99" doc:"Percentage of recipients that may bounce; 0 for no limit, -1 for the default."`
}

type setSendLimitsInput struct {
	Name string `path:"name" doc:"An address or a domain."`
	Body sendLimitsChange
}

func (s *Server) setSendLimits(ctx context.Context, in *setSendLimitsInput) (*noContent, error) {
	return do(ctx, s, ops.SendingSetLimits, admin.SendLimitsRequest{Name: in.Name, Hourly: in.Body.Hourly, Daily: in.Body.Daily, Bounces: in.Body.Bounces})
}
