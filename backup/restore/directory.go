package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/transfer"
)

// A directoryLoader loads the pages of a backup's directory. A run may have copied a damaged database
// that had no checksums, so the loader leaves out and reports what the new directory rejects.
type directoryLoader struct {
	*job
	to *directory.Service

	// incomplete has the domains that lost settings. Their accounts are disabled, because those settings
	// may have restricted logins.
	incomplete map[string]bool
}

// isInvalid reports whether an error of Load is about the page, and not about the new cluster.
func isInvalid(err error) bool {
	return slices.ContainsFunc([]covey.Kind{covey.Corrupt, covey.Invalid, covey.Exists, covey.NotFound}, func(k covey.Kind) bool { return errors.Is(err, k) })
}

// validate returns the error with which the directory would reject the values in a command.
func validate(c directory.Command) error {
	_, err := directory.Decode(directory.Encode(c))
	return err
}

func (l directoryLoader) load(ctx context.Context, page *directory.Dump) error {
	if page.Head != nil {
		l.cleanHead(page.Head)
		if err := l.coverAccounts(ctx, page.Head); err != nil {
			return err
		}
		return l.to.Load(ctx, page)
	}
	for i, a := range page.Accounts {
		if l.incomplete[a.Address.Domain] {
			page.Accounts[i].Disabled = true
		}
	}
	pageErr := l.loadWhole(ctx, page)
	if !isInvalid(pageErr) {
		return pageErr
	}
	reported := len(l.report.Problems)
	for i := range page.Domains {
		l.cleanDomain(&page.Domains[i])
	}
	for i := range page.Accounts {
		l.cleanAccount(&page.Accounts[i])
	}
	for _, r := range splitRows(page) {
		err := l.loadWhole(ctx, &r.page)
		if isInvalid(err) {
			l.problem(r.account, r.name, 0, err)
			for _, d := range r.page.Domains {
				l.incomplete[d.Name] = true
			}
		} else if err != nil {
			return err
		}
	}
	if len(l.report.Problems) == reported { // the first attempt stored part of a row, so the second skipped it
		l.problem(0, "part of the directory", 0, pageErr)
	}
	return nil
}

func (l directoryLoader) loadWhole(ctx context.Context, page *directory.Dump) error {
	if err := l.to.Load(ctx, page); err != nil {
		return err
	}
	for _, a := range page.Accounts {
		l.homes = append(l.homes, home{a.ID, a.Shard, directory.ShardFor(a.ID, l.shards)})
	}
	return nil
}

// rejects reports a problem and returns true if a command is invalid.
func (l directoryLoader) rejects(id covey.AccountID, what string, c directory.Command) bool {
	err := validate(c)
	if err != nil {
		l.problem(id, what, 0, err)
	}
	return err != nil
}

func (l directoryLoader) cleanHead(h *directory.DumpHead) {
	valid := directory.DumpHead{NextAccount: 1, Replicas: 3, RebuildAfter: 600, KeepDeleted: int64(directory.DefaultKeepDeleted.Seconds())}
	for _, setting := range []struct {
		name string
		copy func(to, from *directory.DumpHead)
	}{
		{"default quota", func(to, from *directory.DumpHead) { to.Quota = from.Quota }},
		{"number of replicas", func(to, from *directory.DumpHead) { to.Replicas = from.Replicas }},
		{"rebuild delay", func(to, from *directory.DumpHead) { to.RebuildAfter = from.RebuildAfter }},
		{"time to keep deleted mail", func(to, from *directory.DumpHead) { to.KeepDeleted = from.KeepDeleted }},
	} {
		probe := valid
		setting.copy(&probe, h)
		if l.rejects(0, setting.name, directory.LoadPage{Dump: directory.Dump{Head: &probe}}) {
			setting.copy(h, &valid)
		}
	}
	maps.DeleteFunc(h.Texts, func(name string, value []byte) bool {
		return l.rejects(0, fmt.Sprintf("setting %.80q", name), directory.SetText{Name: name, Value: string(value)})
	})
	h.Admins = slices.DeleteFunc(h.Admins, func(a directory.Admin) bool {
		return l.rejects(a.Account, "administrator role", directory.LoadAdmins{Admins: []directory.Admin{a}})
	})
	h.Tokens = slices.DeleteFunc(h.Tokens, func(t directory.Token) bool {
		return l.rejects(0, fmt.Sprintf("API token %.80q", t.Name), directory.LoadAdmins{Tokens: []directory.Token{t}})
	})
}

// coverAccounts raises a NextAccount that is too low, for which all later accounts would be rejected.
func (l directoryLoader) coverAccounts(ctx context.Context, h *directory.DumpHead) error {
	err := eachSavedAccount(ctx, l.src, func(a transfer.Account) error {
		raised := *h
		raised.NextAccount = a.ID + 1
		if a.ID >= h.NextAccount && validate(directory.LoadPage{Dump: directory.Dump{Head: &raised}}) == nil {
			*h = raised
		}
		return nil
	})
	if isDamage(err) { // it is reported when the pages are loaded
		return nil
	}
	return err
}

func (l directoryLoader) cleanDomain(d *directory.DumpedDomain) {
	d.Keys = slices.DeleteFunc(d.Keys, func(k directory.DumpedKey) bool {
		page := directory.Dump{Domains: []directory.DumpedDomain{{Name: d.Name, Keys: []directory.DumpedKey{k}}}}
		return l.rejects(0, fmt.Sprintf("DKIM key %.80q of %s", k.Selector, d.Name), directory.LoadPage{Dump: page})
	})
}

// cleanAccount removes an account's invalid values, so that its mail can be restored.
func (l directoryLoader) cleanAccount(a *directory.DumpedAccount) {
	rejects := func(what string, part directory.DumpedAccount) bool {
		part.ID = 1
		return l.rejects(a.ID, what, directory.LoadPage{Dump: directory.Dump{Accounts: []directory.DumpedAccount{part}}})
	}
	if err := password.Check(a.Hash); err != nil && a.Hash != "" && !password.IsRemote(a.Hash) {
		l.problem(a.ID, "password", 0, errors.New("its hash is invalid; set a new password with covey passwd"))
		a.Hash, a.Verifier = "", ""
	}
	if rejects("quota", directory.DumpedAccount{Quota: a.Quota}) {
		a.Quota = 0
	}
	maps.DeleteFunc(a.Info, func(key, value string) bool {
		return rejects("a profile field", directory.DumpedAccount{Info: map[string]string{key: value}})
	})
	// Without these, the account might admit logins that it used to reject.
	const loginSetting = "a login setting, so the account was disabled"
	if rejects(loginSetting, directory.DumpedAccount{Origin: a.Origin}) {
		a.Origin = 0
		a.Disabled = true
	}
	a.Authenticators = slices.DeleteFunc(a.Authenticators, func(v directory.DumpedAuthenticator) bool {
		invalid := rejects(loginSetting, directory.DumpedAccount{Authenticators: []directory.DumpedAuthenticator{v}})
		if err := checkOptions(v); err != nil && !invalid {
			l.problem(a.ID, loginSetting, 0, err)
			invalid = true
		}
		a.Disabled = a.Disabled || invalid
		return invalid
	})
}

// checkOptions returns an error if v holds an account's options, and they are invalid.
func checkOptions(v directory.DumpedAuthenticator) error {
	page := directory.Dump{Accounts: []directory.DumpedAccount{{Authenticators: []directory.DumpedAuthenticator{v}}}}
	if !page.NeedsLevelOptions() { // v holds something else
		return nil
	}
	_, err := option.Decode(v.Value)
	return err
}

// A row is a page with one entry.
type row struct {
	account covey.AccountID // 0 if it is not one account's
	name    string
	page    directory.Dump
}

func splitRows(d *directory.Dump) (rows []row) {
	for one := range slices.Chunk(d.Domains, 1) {
		rows = append(rows, row{0, "domain " + one[0].Name + " or its settings, so its accounts were disabled", directory.Dump{Domains: one}})
	}
	for one := range slices.Chunk(d.Accounts, 1) {
		name := fmt.Sprintf("the account; covey export id:%d --from can save its mail", one[0].ID)
		rows = append(rows, row{one[0].ID, name, directory.Dump{Accounts: one}})
	}
	for one := range slices.Chunk(d.Aliases, 1) {
		rows = append(rows, row{0, "alias " + one[0].Address.String(), directory.Dump{Aliases: one}})
	}
	for one := range slices.Chunk(d.Shares, 1) {
		rows = append(rows, row{one[0].Owner, "a share of its mail", directory.Dump{Shares: one}})
	}
	for one := range slices.Chunk(d.CalendarShares, 1) {
		rows = append(rows, row{one[0].Owner, "a share of a calendar", directory.Dump{CalendarShares: one}})
	}
	for one := range slices.Chunk(d.Routes, 1) {
		rows = append(rows, row{0, fmt.Sprintf("route %.80q", one[0].Match), directory.Dump{Routes: one}})
	}
	for one := range slices.Chunk(d.Rules, 1) {
		rows = append(rows, row{0, fmt.Sprintf("rule %.80q", one[0].Name), directory.Dump{Rules: one}})
	}
	for one := range slices.Chunk(d.Audit, 1) {
		rows = append(rows, row{0, "entries of the audit log", directory.Dump{Audit: one}})
	}
	return rows
}
