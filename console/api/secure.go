package api

import (
	"context"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addSecure() {
	handle(s, route{pattern: "GET /accounts/{address}/review", id: "review_account", summary: "Show recent logins, and the settings that a thief could have changed", needs: admin.UserReview}, s.reviewAccount)
	handle(s, route{pattern: "POST /accounts/{address}/secure", id: "secure_account", summary: "Lock a thief out of an account; repeat the request until the response says complete", needs: admin.UserSecure, long: true}, s.secureAccount)
	handle(s, route{pattern: "POST /accounts/{address}/unblock", id: "unblock_account", summary: "Allow logins again after changing a secured account's password in SQL or LDAP", needs: admin.UserUnblock}, s.unblockAccount)
}

type review struct {
	Blocked      string           `json:"blocked,omitempty" enum:"incomplete,password" doc:"See the account."`
	OpenSessions []session        `json:"open_sessions"`
	Logins       []session        `json:"logins" doc:"The most recent ones."`
	FailedLogins []session        `json:"failed_logins"`
	Settings     []accountSetting `json:"settings"`
	Incomplete   bool             `json:"incomplete" doc:"A node or the account's shard did not respond."`
}

type accountSetting struct {
	Kind      string    `json:"kind" doc:"Such as forwarding, filter or app password."`
	Detail    string    `json:"detail" doc:"For people to read. It can contain text that the thief wrote."`
	Off       bool      `json:"off" doc:"It is stored, but not in effect."`
	ChangedAt time.Time `json:"changed_at,omitzero"`
}

func reviewOf(r admin.Review) review {
	return review{
		Blocked: string(r.Blocked), Incomplete: r.Problem != "" || len(r.Logins.Silent) > 0,
		OpenSessions: convert(r.Logins.Open, sessionOf), Logins: convert(r.Logins.Past, sessionOf), FailedLogins: convert(r.Logins.Failed, sessionOf),
		Settings: convert(r.Settings, func(s admin.AccountSetting) accountSetting {
			return accountSetting{Kind: string(s.Kind), Detail: s.Detail, Off: s.Off, ChangedAt: s.Changed}
		}),
	}
}

func (s *Server) reviewAccount(ctx context.Context, in *addressPath) (*response[review], error) {
	r, err := call(ctx, s, ops.UserReview, admin.Name{Name: in.Address})
	return respond(reviewOf(r), err)
}

type secureOptions struct {
	RemoveShares    bool `json:"remove_shares,omitempty" doc:"Also remove other accounts' access to the mailbox and its calendars."`
	RemoveTokens    bool `json:"remove_tokens,omitempty" doc:"Also revoke the API tokens that the account created. For operators only."`
	RemoveTwoFactor bool `json:"remove_two_factor,omitempty" doc:"Also turn off two-factor authentication."`
}

type secureInput struct {
	Address string `path:"address"`
	Body    *secureOptions
}

type secured struct {
	Complete bool         `json:"complete" doc:"If false, a step has failed and the request must be repeated."`
	Steps    []secureStep `json:"steps"`
	Password string       `json:"password,omitempty" doc:"The new password, which cannot be retrieved later."`
	Blocked  string       `json:"blocked,omitempty" enum:"incomplete,password" doc:"See the account."`
	Before   review       `json:"before"`
}

type secureStep struct {
	Name    string `json:"name"`
	Outcome string `json:"outcome" enum:"done,kept,failed,skipped"`
	Detail  string `json:"detail"`
}

func (s *Server) secureAccount(ctx context.Context, in *secureInput) (*response[secured], error) {
	r, err := call(ctx, s, ops.UserSecure, admin.SecureRequest{
		Address: in.Address, RemoveShares: valueOf(in.Body).RemoveShares, RemoveTokens: valueOf(in.Body).RemoveTokens, RemoveSecondFactor: valueOf(in.Body).RemoveTwoFactor,
	})
	steps := convert(r.Steps, func(s admin.SecureStep) secureStep { return secureStep{s.Name, string(s.Outcome), s.Detail} })
	return respond(secured{Complete: r.Complete, Steps: steps, Password: r.Password, Blocked: string(r.Blocked), Before: reviewOf(r.Before)}, err)
}

type unblockOptions struct {
	Force bool `json:"force,omitempty" doc:"Even if securing the account is incomplete, or SQL or LDAP is unreachable."`
}

type unblockInput struct {
	Address string `path:"address"`
	Body    *unblockOptions
}

func (s *Server) unblockAccount(ctx context.Context, in *unblockInput) (*noContent, error) {
	return do(ctx, s, ops.UserUnblock, admin.UnblockRequest{Address: in.Address, Force: valueOf(in.Body).Force})
}
