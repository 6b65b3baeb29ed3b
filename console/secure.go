package console

import (
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A securePage shows an account that may have been stolen, before or after it is secured.
type securePage struct {
	accountPage
	Review admin.Review
	Report admin.Secured
}

// Has reports whether the account has a setting of a kind.
func (p securePage) Has(kind admin.SettingKind) bool {
	return slices.ContainsFunc(p.Review.Settings, func(s admin.AccountSetting) bool { return s.Kind == kind })
}

func (v *request) showSecure() error {
	account, err := v.loadAccount("security")
	if err != nil {
		return err
	}
	review, err := call(v, ops.UserReview, admin.Name{Name: account.Address})
	if err != nil {
		return err
	}
	return v.show("account-secure", account.Address, securePage{accountPage: account, Review: review})
}

// secureAccount shows the report in its response, because the new password is never stored.
func (v *request) secureAccount() error {
	account, err := v.loadAccount("security")
	if err != nil {
		return err
	}
	req := admin.SecureRequest{Address: account.Address, RemoveShares: v.checked("shares"), RemoveTokens: v.checked("tokens"), RemoveSecondFactor: v.checked("factor")}
	if !v.confirmed() {
		return v.confirmSecure(account, req)
	}
	report, err := call(v, ops.UserSecure, req)
	if err != nil {
		return err
	}
	account.Blocked = report.Blocked
	return v.show("account-secured", account.Address, securePage{account, report.Before, report})
}

func (v *request) confirmSecure(account accountPage, req admin.SecureRequest) error {
	password, own := "The password will be replaced with a random one, which you will see once.", "You will have to log in again with the new password."
	if account.Origin != "" {
		password, own = "Logins will be blocked until you confirm that the password was changed in SQL or LDAP.", losesAccess
	}
	effects := []string{
		account.logoutEffect("The user will be logged out everywhere."), password, "Outbound and scheduled mail will be held until you release or delete it.",
		"App passwords, single sign-on links and forwarding will be removed. Filters and scripts will be turned off, but not deleted.",
	}
	if req.RemoveShares {
		effects = append(effects, "Other accounts will lose their access to this mailbox.")
	}
	if req.RemoveTokens {
		effects = append(effects, "The API tokens that this account created will be revoked.")
	}
	if req.RemoveSecondFactor {
		effects = append(effects, "Two-factor authentication will be turned off.")
	}
	return v.confirm(confirmation{
		Title: "Secure " + account.Address + "?", Button: "Secure account", Cancel: accountURL("secure", account.Address),
		Effects: v.withOwnAccountWarning(account.Address, own, effects...),
	})
}

func (v *request) unblockAccount() error {
	address := v.field("address")
	if !v.confirmed() {
		return v.confirm(confirmation{
			Title: "Has the password of " + address + " been changed?", Button: "Allow logins", Cancel: accountURL("security", address),
			Effects: []string{"Covey cannot verify this. If SQL or LDAP still accepts the stolen password, the thief can log in again."},
		})
	}
	if _, err := call(v, ops.UserUnblock, admin.UnblockRequest{Address: address}); err != nil {
		return err
	}
	return v.done(accountURL("security", address), "The account is no longer blocked.")
}
