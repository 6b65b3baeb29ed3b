package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A bulkPage first asks to confirm a change to several accounts, and then shows its outcomes.
type bulkPage struct {
	admin.BulkRequest
	Button, Effect string
	Done           string // the label of an account that was changed
	Danger         bool
	Back           string // the list in which the accounts were selected
	OwnAccount     bool   // it was selected, and is left out

	Outcomes []admin.BulkOutcome
}

// loadBulkPage reads the action and the selected accounts, whose fields are "ID ADDRESS".
func (v *request) loadBulkPage() (page bulkPage, err error) {
	page.Action, page.Back = admin.BulkAction(v.field("do")), link("/accounts", "q", v.field("q"), "after", v.cursor())
	if err := v.describeBulkAction(&page); err != nil {
		return page, err
	}
	for _, field := range v.r.PostForm["account"] {
		number, address, _ := strings.Cut(field, " ")
		id, err := strconv.ParseUint(number, 10, 64)
		switch {
		case err != nil || len(page.Accounts) == admin.MaxBulk:
			return page, errNoAction
		case covey.AccountID(id) == v.session.account.ID && page.Action != admin.BulkQuota && page.Action != admin.BulkEnable:
			page.OwnAccount = true // "Select all" must not lock the administrator out
		default:
			page.Accounts = append(page.Accounts, admin.BulkAccount{Address: address, ID: covey.AccountID(id)})
		}
	}
	switch {
	case len(page.Accounts) > 0:
		return page, nil
	case page.OwnAccount:
		return page, invalid("To do this to your own account, use its page.")
	}
	return page, invalid("Select at least one account.")
}

func (v *request) describeBulkAction(p *bulkPage) error {
	switch p.Action {
	case admin.BulkDisable:
		p.Button, p.Done, p.Danger = "Disable", "Disabled", true
		p.Effect = "These users will be logged out everywhere, and cannot log in until you enable their accounts again. No mail is deleted."
	case admin.BulkEnable:
		p.Button, p.Done, p.Effect = "Enable", "Enabled", "These users will be able to log in."
	case admin.BulkLogout:
		p.Button, p.Done = "Log out", "Logged out"
		p.Effect = "All their mail clients and browsers will be disconnected. Clients that have saved the password will log in again."
	case admin.BulkQuota:
		p.Button, p.Done, p.Effect = "Set the quota of", "Quota set", "No mail is deleted, but an account that is over its quota receives no new mail."
	case admin.BulkRemove:
		p.Button, p.Done, p.Danger = "Remove", "Removed", true
		p.Effect = "These users will be logged out, and new mail for them will be rejected. All of their mail will be deleted permanently"
		if keep := v.s.cfg.Control.KeepDeleted(); keep > 0 {
			p.Effect += " in " + formatDuration(keep) + ", or earlier if a disk runs low. Until then you can recover the accounts"
		}
		p.Effect += "."
	default:
		return errNoAction
	}
	return nil
}

// showBulkForm shows the confirmation, or the list of accounts if the selection is unusable.
func (v *request) showBulkForm() error {
	page, err := v.loadBulkPage()
	if err != nil {
		return v.showAccounts()
	}
	logsOut := page.Action != admin.BulkEnable && page.Action != admin.BulkQuota
	if logsOut && slices.ContainsFunc(page.Accounts, v.isOnOldServer) {
		page.Effect += " The selection includes accounts that are still on the old server, where this has no effect."
	}
	return v.show("accounts-bulk", page.Button+" "+plural(len(page.Accounts), "account"), page)
}

func (v *request) isOnOldServer(a admin.BulkAccount) bool {
	found, _ := call(v, ops.FindAccount, admin.Name{Name: a.Address}) // the change itself reports errors
	return found.Current != nil && found.Current.OnOldServer
}

func (v *request) changeAccounts() error {
	page, err := v.loadBulkPage()
	if err != nil {
		return err
	}
	if !v.confirmed() {
		return v.showBulkForm()
	}
	if page.Action == admin.BulkQuota {
		quota, err := parseQuota(v.field("quota"))
		if err != nil {
			return err
		}
		page.Quota = &quota
	}
	if page.Outcomes, err = call(v, ops.UserBulk, page.BulkRequest); err != nil {
		return err
	}
	changed := len(slices.DeleteFunc(slices.Clone(page.Outcomes), func(o admin.BulkOutcome) bool { return !o.OK }))
	return v.show("accounts-bulk", formatNumber(int64(changed))+" of "+plural(len(page.Outcomes), "account")+" changed", page)
}
