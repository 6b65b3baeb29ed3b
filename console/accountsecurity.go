package console

import (
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (v *request) showAccountSecurity() error {
	account, err := v.loadAccount("security")
	if err != nil {
		return err
	}
	page := struct {
		accountPage
		Domains []string // of a domain admin
	}{accountPage: account}
	admins, err := callIfAllowed(v, ops.RoleList, admin.Empty{})
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(admins, func(a admin.Admin) bool { return a.ID == account.ID }); i >= 0 {
		page.Domains = admins[i].Domains
	}
	return v.show("account-security", account.Address, page)
}

// resetPassword does not use confirm, which would write the password into a page. The form itself
// says what happens.
func (v *request) resetPassword() error {
	password, generated := v.newPassword()
	u, err := call(v, ops.UserSet, admin.UserRequest{Address: v.field("address"), Password: &password})
	if err != nil {
		return err
	}
	notice := "The password was changed."
	if generated {
		return v.showPassword(u.Address, notice, password)
	}
	return v.done(accountURL("security", u.Address), notice)
}

func (v *request) removeAuthenticators() error {
	address := v.field("address")
	req, c, notice := admin.UserRequest{Address: address}, confirmation{Cancel: accountURL("security", address)}, ""
	switch v.field("do") {
	case "two-factor":
		req.NoSecondFactor, notice = true, "Two-factor authentication is off."
		c.Title, c.Button = "Turn off two-factor authentication for "+address+"?", "Turn off"
		c.Effects = []string{"The user's authenticator app and recovery codes will stop working.", "Anyone who knows the password can then log in. Make sure that the request really comes from the user."}
	case "app-passwords":
		req.NoAppPasswords, notice = true, "The app passwords were removed."
		c.Title, c.Button = "Remove all app passwords of "+address+"?", "Remove app passwords"
		c.Effects = []string{"The user's mail clients will be logged out, and those that use an app password will need a new one."}
	default:
		return errNoAction
	}
	if !v.confirmed() {
		return v.confirm(c)
	}
	return v.updateAccount(req, "security", notice)
}

// roleFields returns the role and the domains in a form. Ignoring the domains of another role would
// grant more than was intended.
func (v *request) roleFields() (admin.Role, []string, error) {
	role, domains := admin.Role(v.field("role")), splitList(v.field("domains"))
	if len(domains) > 0 && (role == admin.Operator || role == admin.ReadOnly) {
		return "", nil, invalid("Only a domain admin can be limited to domains. Choose that role, or clear Domains to give access to all domains.")
	}
	return role, domains, nil
}

func (v *request) setRole() (err error) {
	account, err := v.loadAccount("security")
	if err != nil {
		return err
	}
	role, domains, err := v.roleFields()
	if err != nil {
		return err
	}
	back := accountURL("security", account.Address)
	if account.ID == v.session.account.ID && role != v.caller.Role && !v.confirmed() {
		return v.confirm(confirmation{Title: "Give up your own role?", Button: "Change my role", Cancel: back, Effects: []string{
			"You will no longer be an operator.", "Only another operator, or the covey command on a node, can undo this.",
		}})
	}
	if role != "" {
		_, err = call(v, ops.RoleSet, admin.RoleRequest{Address: account.Address, Role: role, Domains: domains})
	} else if account.Role != "" {
		_, err = call(v, ops.RoleRemove, admin.Name{Name: account.Address})
	}
	if err != nil {
		return err
	}
	return v.done(back, "The role was saved.")
}

func (v *request) showSessions() error {
	account, err := v.loadAccount("sessions")
	if err != nil {
		return err
	}
	sessions, err := call(v, ops.UserSessions, admin.SessionsRequest{Address: account.Address, Limit: pageSize})
	if err != nil {
		return err
	}
	return v.show("account-sessions", account.Address, struct {
		accountPage
		Sessions admin.Sessions
	}{account, sessions})
}

func (v *request) endSessions() error {
	address := v.field("address")
	if !v.confirmed() {
		return v.confirm(confirmation{
			Title: "Log " + address + " out everywhere?", Button: "Log out everywhere", Cancel: accountURL("sessions", address),
			Effects: v.withOwnAccountWarning(address, "You will have to log in again.",
				"All mail clients and browsers will be disconnected.", "Clients that have saved the password will log in again. To keep them out, reset the password."),
		})
	}
	if _, err := call(v, ops.UserLogout, admin.Name{Name: address}); err != nil {
		return err
	}
	return v.done(accountURL("sessions", address), "All sessions were ended.")
}
