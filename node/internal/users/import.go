package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/credential"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// Limits of one import request. A large file is sent in several requests.
const (
	maxImportLines  = 10000
	maxImportErrors = 100

	importDisableTimeout = 10 * time.Second // per account
)

// A userImport is the state of one import request. Its steps blank the lines that they have dealt
// with, and directory.Service.Import gets the rest.
type userImport struct {
	s      *Service
	req    admin.ImportRequest
	res    admin.ImportResult
	failed []directory.LineError
}

// ImportUsers creates or updates accounts from a batch of lines. An invalid line is counted in the
// result and does not stop the others.
func (s *Service) ImportUsers(ctx context.Context, r admin.ImportRequest) (admin.ImportResult, error) {
	if err := checkImport(r); err != nil {
		return admin.ImportResult{}, err
	}
	r.Lines = slices.Clone(r.Lines)
	for i, line := range r.Lines { // every step must see the same address
		r.Lines[i] = strings.TrimLeft(line, "\ufeff")
	}
	if r.OnOldServer {
		ctx = directory.WithOnOldServer(ctx)
	}
	im := userImport{s: s, req: r}
	im.req.Lines = slices.Clone(r.Lines)
	bare, err := im.sortOut(ctx)
	if err == nil {
		err = s.handOverImported(ctx, im.req.Lines)
	}
	if err == nil {
		err = im.addBare(ctx, bare)
	}
	if err == nil {
		err = im.setPasswords(ctx)
	}
	if err != nil {
		return im.res, err
	}
	slices.SortFunc(im.failed, func(a, b directory.LineError) int { return cmp.Compare(a.Line, b.Line) })
	for _, e := range im.failed[:min(len(im.failed), maxImportErrors)] {
		im.res.Errors = append(im.res.Errors, fmt.Sprintf("line %d: %v", r.First+e.Line-1, e.Err))
	}
	err = s.importNames(ctx, r, im.failed, &im.res)
	return im.res, err
}

func checkImport(r admin.ImportRequest) error {
	if len(r.Lines) > maxImportLines {
		return covey.Errorf(covey.TooBig, "cannot import %d lines in one request: the limit is %d", len(r.Lines), maxImportLines)
	}
	lengths := map[string]int{
		"quotas":            len(r.Quotas),
		"names":             len(r.Names),
		"no_password flags": len(r.NoPassword),
		"disabled flags":    len(r.Disabled),
	}
	for field, n := range lengths {
		if n != 0 && n != len(r.Lines) {
			return covey.Errorf(covey.Invalid, "import of %d lines with %d %s", len(r.Lines), n, field)
		}
	}
	return nil
}

func flagAt(flags []bool, i int) bool { return i < len(flags) && flags[i] }

// ImportedAddress returns the address of the account on line i, or false if the line is a comment or
// is malformed.
func ImportedAddress(r admin.ImportRequest, i int) (covey.Address, bool) {
	line := r.Lines[i]
	switch {
	case strings.HasPrefix(line, "#"): // a comment can look like an address
		return covey.Address{}, false
	case flagAt(r.NoPassword, i):
		addr, err := covey.ParseAddress(line)
		return addr.Key(), err == nil
	}
	return directory.ImportedAddress(line)
}

func (im *userImport) fail(i int, err error) {
	im.res.Failed++
	im.failed = append(im.failed, directory.LineError{Line: i + 1, Err: err})
	im.req.Lines[i] = ""
}

func (im *userImport) skip(i int) {
	im.res.Same++
	im.req.Lines[i] = ""
}

// A bareAccount is an account that is created without a password: because it has none, or because
// it must be disabled before it gets one.
type bareAccount struct {
	index    int // of its line
	address  covey.Address
	disabled bool
}

// sortOut rejects the lines with a new pattern or a false or forbidden password, skips those that must
// not change an existing account, and returns the accounts to create without a password.
func (im *userImport) sortOut(ctx context.Context) (bare []bareAccount, err error) {
	for i, line := range im.req.Lines {
		none := flagAt(im.req.NoPassword, i)
		disabled := flagAt(im.req.Disabled, i)
		addr, ok := ImportedAddress(im.req, i)
		if !ok && none || (none || disabled) && strings.Contains(line, "\n") {
			im.fail(i, covey.Errorf(covey.Invalid, "expected a valid address on a single line"))
			continue
		} else if !ok {
			continue // Import reports the cause
		}
		if err := naming.RejectNewPattern(ctx, im.s.cfg.Directory, addr); err != nil {
			im.fail(i, err)
			continue
		}
		if err := checkCleartext(line); err != nil && !none && !im.req.Verbatim {
			im.fail(i, fmt.Errorf("%w; import the file with this version of covey user import", err))
			continue
		}
		if err := im.checkPolicy(ctx, i, addr); err != nil {
			im.fail(i, err)
			continue
		}
		a, err := im.s.cfg.Directory.Lookup(ctx, addr)
		if none || disabled { // also find an account that so far exists only in the account database
			var c directory.Credentials
			c, err = im.s.cfg.Directory.Credentials(ctx, addr)
			a = c.Account
		}
		exists := err == nil
		switch {
		case !exists && !errors.Is(err, covey.NotFound):
			return nil, err
		case none && a.Origin == directory.Withdrawn:
			im.fail(i, covey.Errorf(covey.Exists,
				"%s was deleted from the account database; take it over with `covey user add --no-password`", addr))
		case exists && disabled && !a.Disabled: // its password is not set either, because that would work
			im.res.StillEnabled = append(im.res.StillEnabled, addr.String())
			im.skip(i)
		case exists && none:
			im.skip(i)
		case a.Origin == directory.FromOutside && a.Disabled: // taking it over would enable it
			bare = append(bare, bareAccount{i, addr, true})
		case (none || disabled) && (!exists || a.Origin != directory.FromCovey):
			bare = append(bare, bareAccount{i, addr, disabled})
		}
	}
	return bare, nil
}

// checkCleartext returns an error if a line has a cleartext password that is probably something
// else. Older versions of the covey command send placeholders and digests as passwords.
func checkCleartext(line string) error {
	if _, text, clear := password.Split(directory.ImportedSecret(line)); clear {
		return credential.Check(text)
	}
	return nil
}

// addBare creates accounts without a password, and then completes those that are disabled. In this
// order, an interrupted import leaves no working password on an account that should be disabled.
func (im *userImport) addBare(ctx context.Context, bare []bareAccount) error {
	accounts := make([]directory.NewAccount, len(bare))
	for n, b := range bare {
		accounts[n] = directory.NewAccount{Address: b.address, Quota: directory.DefaultQuota}
		if len(im.req.Quotas) > 0 {
			accounts[n].Quota = max(im.req.Quotas[b.index], directory.DefaultQuota)
		}
	}
	results, err := im.s.cfg.Directory.AddAccounts(ctx, accounts)
	passwords := make([]string, len(im.req.Lines))
	for n, r := range results {
		b := bare[n]
		if r.Err != nil {
			if _, err := im.s.cfg.Directory.Lookup(ctx, b.address); err == nil && !errors.Is(r.Err, covey.Limit) {
				im.skip(b.index) // listed twice
			} else {
				im.fail(b.index, r.Err)
			}
			continue
		}
		if b.disabled {
			if err := im.disable(ctx, b.address, r.Outcome); err != nil {
				return err
			}
		}
		if r.Outcome == directory.Added {
			im.res.Added++
		} else {
			im.res.Updated++
		}
		if flagAt(im.req.NoPassword, b.index) {
			im.res.NoPassword++
		} else {
			passwords[b.index] = im.req.Lines[b.index]
		}
		im.req.Lines[b.index] = ""
	}
	if err != nil || len(bare) == 0 {
		return err
	}
	done, err := im.s.cfg.Directory.Import(ctx, strings.NewReader(strings.Join(passwords, "\n")), directory.DefaultQuota, nil)
	im.res.Failed += done.Failed
	im.failed = append(im.failed, done.Errors...)
	return err
}

// disable disables a new account even if the caller has given up, because the next import would
// leave the account as it is.
func (im *userImport) disable(ctx context.Context, addr covey.Address, outcome directory.Outcome) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), importDisableTimeout)
	defer cancel()
	if err := im.s.cfg.Lifecycle.DisableAdded(ctx, addr, outcome); err != nil {
		return fmt.Errorf("disable %s, which has no password yet: %w", addr, err)
	}
	im.res.Disabled++
	return nil
}

// setPasswords creates or updates the accounts on the remaining lines.
func (im *userImport) setPasswords(ctx context.Context) error {
	for quota, lines := range byQuota(im.req) {
		done, err := im.s.cfg.Directory.Import(ctx, strings.NewReader(strings.Join(lines, "\n")), quota, nil)
		im.res.Added += done.Added
		im.res.Updated += done.Updated
		im.res.Same += done.Unchanged
		im.res.Failed += done.Failed
		im.failed = append(im.failed, done.Errors...)
		if err != nil {
			return err
		}
	}
	return nil
}

// importNames stores the names of the accounts whose lines were accepted.
func (s *Service) importNames(ctx context.Context, r admin.ImportRequest, failed []directory.LineError, res *admin.ImportResult) (err error) {
	var names []directory.Name
	for i, name := range r.Names {
		_, rejected := slices.BinarySearchFunc(failed, i+1, func(e directory.LineError, line int) int {
			return cmp.Compare(e.Line, line)
		})
		if addr, ok := ImportedAddress(r, i); ok && name != "" && !rejected {
			names = append(names, directory.Name{Address: addr, Name: name})
		}
	}
	if !feature.DisplayNameImport.On(s.cfg.Directory.Level()) {
		res.NamesSkipped = len(names)
		return nil
	}
	res.Named, err = s.cfg.Directory.SetNames(ctx, names)
	return err
}

// byQuota splits the lines into one list per quota. In each list, the lines that belong to other
// lists are left blank, to preserve the line numbers.
func byQuota(r admin.ImportRequest) map[int64][]string {
	if len(r.Quotas) == 0 {
		return map[int64][]string{directory.DefaultQuota: r.Lines}
	}
	groups := make(map[int64][]string)
	for i, quota := range r.Quotas {
		if quota < 0 {
			quota = directory.DefaultQuota
		}
		if r.Lines[i] == "" {
			continue
		}
		for len(groups[quota]) < i {
			groups[quota] = append(groups[quota], "")
		}
		groups[quota] = append(groups[quota], r.Lines[i])
	}
	return groups
}

// handOverImported is Lifecycle.HandOverIfWithdrawn for the lines of an import. It does not query the source,
// which would slow down the import of all of its accounts.
func (s *Service) handOverImported(ctx context.Context, lines []string) error {
	for _, line := range lines {
		addr, ok := directory.ImportedAddress(line)
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		if a, err := s.cfg.Directory.Lookup(ctx, addr); err == nil && a.Origin == directory.Withdrawn {
			if err := s.cfg.Lifecycle.HandOver(ctx, a); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkPolicy applies a strict password policy to line i of an import.
func (im *userImport) checkPolicy(ctx context.Context, i int, addr covey.Address) error {
	if flagAt(im.req.NoPassword, i) {
		return nil
	}
	name := ""
	if i < len(im.req.Names) {
		name = im.req.Names[i]
	}
	return im.s.cfg.Logins.CheckImportedSecret(ctx, addr, name, directory.ImportedSecret(im.req.Lines[i]))
}
