package webmail

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
)

// Sharing changes who has access to a user's mailbox, and records that in the audit log.
type Sharing interface {
	// ShareOwnMailbox grants access or changes it. It returns covey.NotFound if the delegate is not
	// an account.
	ShareOwnMailbox(ctx context.Context, owner directory.Account, remote netip.Addr, delegate string, r directory.Rights) error

	// UnshareOwnMailbox revokes access. It returns covey.NotFound if there is none.
	UnshareOwnMailbox(ctx context.Context, owner directory.Account, remote netip.Addr, delegate string) error
}

// A sharingPage is the data for the Sharing tab.
type sharingPage struct {
	Delegates []delegateRow
	Shared    []sharedLink // the mailboxes shared with the user
	Locked    string       // why the user cannot change anything, if so

	Form     delegateRow // the values in the form
	Editing  bool        // the form is for an existing delegate
	Problem  string
	Baseline baseline
}

type delegateRow struct {
	Address string
	directory.Rights
}

func (d delegateRow) baseline() baseline {
	return fieldBaseline("read-only", d.ReadOnly) + fieldBaseline("send-as", d.SendAs)
}

// Access describes the delegate's rights.
func (d delegateRow) Access(lang *i18n.Language) string { return accessLabel(lang, d.Rights) }

// delegates returns the accounts with which the user's mailbox is shared, sorted by address.
func (v securityHandler) delegates() (rows []delegateRow, err error) {
	dir := v.s.cfg.Directory
	for _, share := range dir.SharesOf(v.account.ID) {
		switch a, err := dir.ByID(v.r.Context(), share.Delegate); {
		case err == nil:
			rows = append(rows, delegateRow{a.Address.String(), share.Rights})
		case !errors.Is(err, covey.NotFound):
			return nil, err
		}
	}
	slices.SortFunc(rows, func(a, b delegateRow) int { return cmp.Compare(a.Address, b.Address) })
	return rows, nil
}

func findDelegate(rows []delegateRow, address string) int {
	return slices.IndexFunc(rows, func(d delegateRow) bool { return strings.EqualFold(d.Address, address) })
}

// sharingLocked returns why shares cannot be changed here, or "".
func (v securityHandler) sharingLocked() string {
	switch {
	case v.s.cfg.Sharing == nil:
		return v.lang.T("Only your administrator can share this mailbox.")
	case !feature.Sharing.On(v.s.cfg.Directory.Level()):
		return v.lang.T("Sharing will be available when the server upgrade is complete.")
	}
	return ""
}

func (v securityHandler) showSharing() error {
	rows, err := v.delegates()
	if err != nil {
		return err
	}
	page := sharingPage{Delegates: rows}
	if i := findDelegate(rows, v.r.FormValue("edit")); i >= 0 {
		page.Form, page.Editing = rows[i], true
		page.Baseline = rows[i].baseline()
	}
	return v.renderSharing(http.StatusOK, page)
}

func (v securityHandler) renderSharing(status int, page sharingPage) (err error) {
	if page.Shared, _, err = sharedLinks(v.request); err != nil {
		return err
	}
	page.Locked = v.sharingLocked()
	return v.renderWithConfirmation(status, "settings-sharing", page)
}

// changeSharing grants, changes or revokes one account's access.
func (v securityHandler) changeSharing() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	if reason := v.sharingLocked(); reason != "" {
		return userError{Status: http.StatusServiceUnavailable, Text: reason}
	}
	if err := v.s.cfg.Directory.CatchUp(v.r.Context()); err != nil { // another node may have just granted access
		return err
	}
	rows, err := v.delegates()
	if err != nil {
		return err
	}
	form := v.r.PostForm
	entered := delegateRow{strings.TrimSpace(form.Get("delegate")), directory.Rights{ReadOnly: form.Get("access") != "full", SendAs: form.Get("send") != ""}}
	i := findDelegate(rows, entered.Address)
	if form.Get("do") == "remove" { // needs no password, so that nothing delays locking someone out
		if i < 0 {
			return v.saved(v.lang.T("Access removed."))
		}
		if err := v.s.cfg.Sharing.UnshareOwnMailbox(v.r.Context(), v.account, v.client.Remote, rows[i].Address); err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
		return v.saved(v.lang.T("{address} no longer has access to your mailbox.", rows[i].Address))
	}
	page := sharingPage{Delegates: rows, Form: entered, Editing: i >= 0, Baseline: postedBaseline(form)}
	var stored baseline
	if page.Editing {
		stored = rows[i].baseline()
	}
	if err := page.Baseline.requireCurrent(stored, entered.baseline()); err != nil {
		return err
	}
	if page.Problem, err = v.share(&page); err != nil {
		return err
	}
	if page.Problem != "" {
		return v.renderSharing(http.StatusBadRequest, page)
	}
	return v.saved(v.sharedText(entered))
}

// sharedText confirms the rights that a delegate was given.
func (v securityHandler) sharedText(d delegateRow) string {
	switch {
	case d.ReadOnly && d.SendAs:
		return v.lang.T("Shared with {address}: read-only, can send.", d.Address)
	case d.ReadOnly:
		return v.lang.T("Shared with {address}: read-only, cannot send.", d.Address)
	case d.SendAs:
		return v.lang.T("Shared with {address}: full access, can send.", d.Address)
	}
	return v.lang.T("Shared with {address}: full access, cannot send.", d.Address)
}

// share applies the form of a page, or returns the reason for rejecting it.
func (v securityHandler) share(page *sharingPage) (problem string, err error) {
	delegate, problem, err := v.confirmDelegate(page.Form.Address, page.Editing)
	if problem != "" || err != nil {
		return problem, err
	}
	err = v.s.cfg.Sharing.ShareOwnMailbox(v.r.Context(), v.account, v.client.Remote, delegate.String(), page.Form.Rights)
	switch {
	case errors.Is(err, covey.NotFound):
		return v.lang.T("There is no account {address}. Enter the address that the person logs in with.", delegate.String()), nil
	case errors.As(err, new(covey.Bound)):
		return v.lang.T("Not saved: {reason}", v.lang.Error(err, "")), nil
	}
	return "", err
}

// confirmDelegate checks the address that the user wants to share with, and their password.
func (v securityHandler) confirmDelegate(address string, anyDomain bool) (delegate covey.Address, problem string, err error) {
	delegate, err = covey.ParseAddress(address)
	switch {
	case err != nil && strings.Count(address, "@") > 1:
		return delegate, v.lang.T("Enter one address at a time."), nil
	case err != nil:
		return delegate, v.lang.T("Enter the full email address of an account."), nil
	case delegate.Key() == v.account.Address.Key():
		return delegate, v.lang.T("That is your own address."), nil
	case !anyDomain && !strings.EqualFold(delegate.Domain, v.account.Address.Domain):
		// Other domains may belong to other customers, so the reply must not depend on their accounts.
		return delegate, v.lang.T("You can share with accounts at {domain}. For other domains, ask your administrator.", v.account.Address.Domain), nil
	}
	problem, err = v.confirmPassword()
	return delegate, problem, err
}
