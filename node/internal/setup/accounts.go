package setup

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// An account is an [[account]] table, with what the directory has at its address.
type account struct {
	setupfile.Account
	addr    covey.Address
	current directory.Credentials // zero if it does not exist

	// isNew means that this set-up creates the account or has created it, so the address cannot
	// belong to somebody else.
	isNew bool
}

func (a *account) change(action setupfile.Action, line int, detail string) setupfile.Change {
	return setupfile.Change{Line: line, Action: action, Kind: setupfile.KindAccount, Name: a.addr.String(), Detail: detail}
}

func (p *plan) planAccount(ctx context.Context, want setupfile.Account) {
	addr, ok := p.declare(want.Address)
	if !ok {
		return
	}
	line := want.Address.Line
	current, err := p.Directory.Credentials(ctx, addr) // also finds an account that so far exists only in SQL or LDAP
	a := &account{Account: want, addr: addr, current: current, isNew: p.past.createdAccount(addr.String())}
	switch {
	case errors.Is(err, covey.NotFound) && a.isNew:
		p.skip(line, "%s was removed by hand", addr)
		return
	case errors.Is(err, covey.NotFound):
		a.isNew = true
		p.planNewAccount(ctx, a)
	case err != nil:
		p.problems.Add(line, "%v", err)
		return
	case current.Origin == directory.Withdrawn:
		p.skip(line, "%s was deleted from SQL or LDAP, and its mail is still kept: to take it over, use `covey user add %[1]s`", addr)
		return
	case p.past != nil && !a.isNew:
		p.skip(line, "%s was created by hand, and is left as it is", addr)
		return
	default:
		p.planAccountOptions(a)
	}
	p.planName(ctx, a)
	p.planRoom(a)
	p.planNamedOptions(a)
	p.planRole(ctx, a)
	p.planInvitation(ctx, a) // last, because a new role cancels an invitation
}

func (p *plan) planNewAccount(ctx context.Context, a *account) {
	line := a.Address.Line
	p.report(line, naming.RejectNewPattern(ctx, p.Directory, a.addr))
	if _, err := p.Directory.Alias(a.addr); err == nil {
		p.problems.Add(line, "%s is an alias, so it cannot be an account; if the account was renamed, write its new address here", a.addr)
	}
	if err := p.checkPolicy(a); err != nil {
		p.problems.Add(a.Secret.Line, "password_file: %v", err)
	}
	p.report(line, p.limits.PutAccount(a.addr, p.quotaOf(a)))
	var notes []string
	if !a.Secret.IsSet() {
		notes = append(notes, "no password")
	}
	if a.Quota.IsSet() {
		notes = append(notes, "quota "+settings.FormatQuota(p.quotaOf(a)))
	}
	if a.Disabled.Value {
		notes = append(notes, "disabled")
	}
	removed, _ := p.Directory.RetainedAt(a.addr) // only for the note
	if len(removed) > 0 {
		notes = append(notes, "without the mail of the removed account that had this address")
	}
	p.created[composed(a.addr)] = true
	addStep(p, a.change(setupfile.Create, line, strings.Join(notes, ", ")), ops.UserAdd, admin.UserRequest{
		Address: a.addr.String(), Hash: a.Secret.Pointer(), NoPassword: !a.Secret.IsSet(), Quota: a.Quota.Pointer(), Disabled: a.Disabled.Pointer(),
	})
}

// checkPolicy applies the password policy as it will be when the account is created.
func (p *plan) checkPolicy(a *account) error {
	_, text, isClear := password.Split(a.Secret.Value)
	if !a.Secret.IsSet() || !isClear || !*p.settings.StrictPasswords {
		return nil
	}
	policy := password.Policy{MinLength: *p.settings.MinPasswordLength}
	return policy.Check(text, password.Owner{Address: a.addr, Name: a.Name.Value})
}

// quotaOf returns the quota that the file gives an account, or else the default for its domain.
func (p *plan) quotaOf(a *account) int64 {
	if a.Quota.IsSet() && a.Quota.Value != directory.DefaultQuota {
		return a.Quota.Value
	}
	quota, err := p.limits.DefaultQuota(a.addr.Domain, *p.settings.Quota)
	p.report(a.Address.Line, err)
	return quota
}

// planAccountOptions changes the quota and the status of an existing account.
func (p *plan) planAccountOptions(a *account) {
	set := func(line int, detail string, request admin.UserRequest) {
		if a.current.Origin != directory.FromCovey {
			p.skip(line, "%s comes from SQL or LDAP, so make this change there: %s", a.addr, detail)
			return
		}
		if request.Quota != nil {
			p.report(line, p.limits.PutAccount(a.current.Address, *request.Quota))
		}
		request.Address = a.addr.String()
		addStep(p, a.change(setupfile.Set, line, detail), ops.UserSet, request)
	}
	quota := p.quotaOf(a)
	if a.Quota.IsSet() && quota != a.current.Quota {
		set(a.Quota.Line, difference("quota", settings.FormatQuota(a.current.Quota), settings.FormatQuota(quota)), admin.UserRequest{Quota: &quota})
	}
	if a.Disabled.IsSet() && a.Disabled.Value != a.current.Disabled {
		set(a.Disabled.Line, difference("disabled", a.current.Disabled, a.Disabled.Value), admin.UserRequest{Disabled: a.Disabled.Pointer()})
	}
	if a.Secret.IsSet() && a.current.Hash == "" && a.current.Origin == directory.FromCovey {
		p.skip(a.Secret.Line, "%s exists without a password, and password_file applies only to a new account: use `covey passwd %[1]s`", a.addr)
	}
}

func (p *plan) planRoom(a *account) {
	current := directory.Rooms{Directory: p.Directory}.Has(a.current.ID)
	if !a.Room.IsSet() || a.Room.Value == current {
		return
	}
	if err := feature.Rooms.Require(p.Directory.Level()); err != nil {
		p.problems.Add(a.Room.Line, "%v", err)
	}
	request := admin.UserRequest{Address: a.addr.String(), Room: a.Room.Pointer()}
	addStep(p, a.change(setupfile.Set, a.Room.Line, difference("room", current, a.Room.Value)), ops.UserSet, request)
}

func (p *plan) planName(ctx context.Context, a *account) {
	if !a.Name.IsSet() {
		return
	}
	fields, err := p.Directory.Info(a.current.ID)
	if err != nil {
		p.problems.Add(a.Name.Line, "%v", err)
	}
	current := ""
	if i := slices.IndexFunc(fields, func(f directory.Field) bool { return f.Key == directory.InfoName }); i >= 0 {
		current = fields[i].Value
	}
	if current == a.Name.Value {
		return
	}
	p.validate(ctx, a.Name.Line, func(ctx context.Context) error {
		return p.Directory.SetInfo(ctx, a.addr, directory.Field{Key: directory.InfoName, Value: a.Name.Value})
	})
	request := admin.UserRequest{Address: a.addr.String(), Info: map[string]string{directory.InfoName: a.Name.Value}}
	addStep(p, a.change(setupfile.Set, a.Name.Line, difference("name", strconv.Quote(current), strconv.Quote(a.Name.Value))), ops.UserSet, request)
}
