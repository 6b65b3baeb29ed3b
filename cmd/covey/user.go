package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/node/admin"
)

type userCmd struct {
	Add      userAddCmd      `cmd:"" help:"Make an account; the password is read from standard input or asked for."`
	List     userListCmd     `cmd:"" help:"List the accounts."`
	Show     userShowCmd     `cmd:"" help:"Show one account."`
	Set      userSetCmd      `cmd:"" help:"Change an account's quota or what is known of its user, or switch its log-in off and on."`
	Sessions userSessionsCmd `cmd:"" help:"Show where an account is logged in, was, and who failed to."`
	Logout   userLogoutCmd   `cmd:"" help:"End all sessions of an account, on all nodes."`
	Remove   userRemoveCmd   `cmd:"" help:"Remove an account and all its mail."`
	Import   userImportCmd   `cmd:"" help:"Make accounts from a list: addresses with passwords or hashes, a passwd-file, a table of a spreadsheet."`
}

type userAddCmd struct {
	dataFlags
	Address string `arg:"" help:"The account's address."`
	Quota   quota  `help:"Most the account may hold, such as 2GiB or 500M; 0 for no limit, -1 for the default." default:"-1" placeholder:"SIZE"`
	Hash    string `help:"Password hash with {SCHEME}, instead of a password." placeholder:"HASH"`
}

// Run makes the account.
func (c *userAddCmd) Run(ctx context.Context, io stdio) error {
	req := admin.UserRequest{Address: c.Address}
	if c.Quota >= 0 {
		req.Quota = (*int64)(&c.Quota)
	}
	warnQuota(io, &c.Quota)
	if c.Hash != "" {
		req.Hash = &c.Hash
	} else {
		if err := c.free(ctx); err != nil {
			return err
		}
		password, err := readPassword(ctx, io, "Password of "+c.Address+": ")
		if err != nil {
			return err
		}
		req.Password = &password
	}
	u, err := call[admin.User](ctx, c.dataFlags, admin.UserAdd, req)
	if err == nil {
		warnShortPassword(io, req)
	}
	what := "added"
	if u.Messages > 0 {
		what = "taken over, with its " + counted(u.Messages, "message")
	}
	return done(io, c.dataFlags, err, "account "+c.Address+" "+what)
}

// free returns why there cannot be such an account, before a password is asked for:
// it is no address, its domain is not here, or it exists. One from outside can be taken over.
func (c *userAddCmd) free(ctx context.Context) error {
	if _, err := call[admin.User](ctx, c.dataFlags, admin.UserShow, admin.Name{Name: c.Address}); admin.Invalid(err) {
		return err
	}
	list, err := call[[]admin.User](ctx, c.dataFlags, admin.UserList, admin.Page{Prefix: c.Address, Limit: 1})
	if err == nil && len(list) > 0 && strings.EqualFold(list[0].Address, c.Address) && list[0].Origin == "" {
		err = fmt.Errorf("account %s exists already: `covey passwd` gives it another password", c.Address)
	}
	return err
}

type userSetCmd struct {
	dataFlags
	Address string `arg:"" help:"The account's address."`
	Quota   *quota `help:"Most the account may hold, such as 2GiB or 500M; 0 for no limit, -1 for the default." placeholder:"SIZE"`
	Disable bool   `help:"Refuse log-in; mail is still taken." xor:"login"`
	Enable  bool   `help:"Allow log-in again." xor:"login"`

	Name   *string  `help:"Name of the user; as with the following, an empty one is removed." placeholder:"TEXT"`
	Phone  *string  `help:"Telephone number." placeholder:"TEXT"`
	Postal *string  `name:"address" help:"Postal address." placeholder:"TEXT"`
	Field  []string `help:"Anything else, such as room=7." placeholder:"KEY=VALUE" sep:"none"`

	NoSecondFactor bool `help:"Let the password alone log in again: for who has lost the device that makes codes."`
	NoAppPasswords bool `help:"Remove the passwords that mail programs have of their own."`
}

// info returns the fields to set and to remove.
func (c *userSetCmd) info() (map[string]string, error) {
	info := make(map[string]string)
	for _, f := range c.Field {
		key, value, ok := strings.Cut(f, "=")
		if !ok || key == "" {
			return nil, usageError("--field " + f + ": want KEY=VALUE, or KEY= to remove it")
		}
		info[key] = value
	}
	for key, value := range map[string]*string{"name": c.Name, "phone": c.Phone, "address": c.Postal} {
		if value != nil {
			info[key] = *value
		}
	}
	return info, nil
}

// Run changes the account.
func (c *userSetCmd) Run(ctx context.Context, io stdio) error {
	info, err := c.info()
	if err != nil {
		return err
	}
	req := admin.UserRequest{
		Address: c.Address, Quota: (*int64)(c.Quota), Info: info, NoSecondFactor: c.NoSecondFactor, NoAppPasswords: c.NoAppPasswords,
	}
	if c.Disable || c.Enable {
		req.Disabled = &c.Disable
	}
	if req.Quota == nil && req.Disabled == nil && len(info) == 0 && !c.NoSecondFactor && !c.NoAppPasswords {
		return usageError("nothing to change: give --quota, --disable, --enable, --name, --phone, --address, --field, --no-second-factor or --no-app-passwords")
	}
	warnQuota(io, c.Quota)
	_, err = call[admin.User](ctx, c.dataFlags, admin.UserSet, req)
	return done(io, c.dataFlags, err, "account "+c.Address+" changed")
}

type userRemoveCmd struct {
	dataFlags
	Address     string `arg:"" help:"The account's address."`
	WithAliases bool   `help:"Take the account out of the aliases that lead to it, and remove those that lead to nobody else."`
	Yes         bool   `help:"Do not ask. Nobody is asked either where the standard input is no terminal."`
}

// Run removes the account.
func (c *userRemoveCmd) Run(ctx context.Context, io stdio) error {
	aliases, err := call[[]admin.Alias](ctx, c.dataFlags, admin.AliasesTo, admin.Name{Name: c.Address})
	if err != nil && c.WithAliases {
		return err
	}
	if !c.Yes && io.attended() {
		if err := c.confirm(ctx, io, aliases); err != nil {
			return err
		}
	}
	was, err := call[admin.Removed](ctx, c.dataFlags, admin.UserRemove, admin.Name{Name: c.Address})
	if err != nil {
		return err
	}
	warnRemoved(io, was, c.Address)
	for _, a := range aliases {
		if !c.WithAliases {
			io.warn("alias %s still leads to %s, which is gone: see `covey alias set` and `covey alias remove`", a.Address, c.Address)
		} else if err := c.leave(ctx, io, a); err != nil {
			return fmt.Errorf("the account is removed, alias %s is not changed: %w", a.Address, err)
		}
	}
	return done(io, c.dataFlags, nil, "account "+c.Address+" removed")
}

// warnRemoved says if what was removed comes back.
func warnRemoved(io stdio, was admin.Removed, addr string) {
	if was.Outside {
		io.warn("the database of accounts still has %s: remove it there too, or it comes back when it is next used", addr)
	}
}

// confirm has the operator say yes, and asks what is to become of the aliases.
func (c *userRemoveCmd) confirm(ctx context.Context, io stdio, aliases []admin.Alias) error {
	u, err := call[admin.User](ctx, c.dataFlags, admin.UserShow, admin.Name{Name: c.Address})
	if err != nil {
		return err
	}
	mail := "its mail"
	if u.Messages >= 0 {
		mail = fmt.Sprintf("%s, %s", counted(u.Messages, "message"), bytes64(u.Bytes))
	}
	if err := io.confirm(ctx, fmt.Sprintf("This removes %s for good, with %s.", u.Address, mail)); err != nil || c.WithAliases || len(aliases) == 0 {
		return err
	}
	var names []string
	for _, a := range aliases {
		names = append(names, a.Address)
	}
	answer, err := io.ask(ctx, fmt.Sprintf("Aliases lead there: %s. Type yes to take it out of them too: ", strings.Join(names, ", ")))
	c.WithAliases = answer == "yes"
	return err
}

// leave takes the account out of an alias.
func (c *userRemoveCmd) leave(ctx context.Context, io stdio, a admin.Alias) error {
	others := slices.DeleteFunc(a.Targets, func(t string) bool {
		return strings.EqualFold(t, c.Address) || slices.Contains(a.Missing, t)
	})
	if len(others) == 0 {
		was, err := call[admin.Removed](ctx, c.dataFlags, admin.AliasRemove, admin.Name{Name: a.Address})
		warnRemoved(io, was, a.Address)
		return err
	}
	_, err := call[admin.Done](ctx, c.dataFlags, admin.AliasSet, admin.Alias{Address: a.Address, Targets: others})
	return err
}

type userShowCmd struct {
	dataFlags
	Address string `arg:"" help:"The account's address."`
}

// Run prints the account.
func (c *userShowCmd) Run(ctx context.Context, io stdio) error {
	u, err := call[admin.User](ctx, c.dataFlags, admin.UserShow, admin.Name{Name: c.Address})
	if admin.NotFound(err) {
		if a, noAlias := call[admin.Alias](ctx, c.dataFlags, admin.AliasShow, admin.Name{Name: c.Address}); noAlias == nil {
			return c.showAlias(io, a)
		}
	}
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(u)
	}
	if err := io.table(userColumns, userRows([]admin.User{u})); err != nil {
		return err
	}
	leader := "node " + u.Leader
	if u.Leader == "" {
		leader = "no leader that is known: it has no quorum, or is electing one"
	}
	fmt.Fprintf(io.out, "\nshard %d: led by %s; replicas on %s\n", u.Shard, leader, strings.Join(u.Nodes, ", "))
	switch u.Origin {
	case "outside":
		fmt.Fprintln(io.out, "comes from outside: `covey user add` takes it over")
	case "withdrawn":
		fmt.Fprintln(io.out, "withdrawn outside: it gets no mail; what it has stays until `covey user remove`")
	}
	if u.SecondFactor {
		fmt.Fprintln(io.out, "second factor: on")
	}
	if len(u.AppPasswords) > 0 {
		fmt.Fprintln(io.out, "app passwords:", strings.Join(u.AppPasswords, ", "))
	}
	if len(u.Info) == 0 {
		return nil
	}
	fmt.Fprintln(io.out)
	return (&columns{out: io.out}).print(infoRows(u.Info))
}

// infoRows are what is known of a user, what everybody may have first.
func infoRows(info map[string]string) (rows [][]string) {
	first := []string{"name", "address", "phone"}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(info)), func(key string) bool { return slices.Contains(first, key) })
	for _, key := range append(first, others...) {
		if value, ok := info[key]; ok {
			rows = append(rows, []string{key, value})
		}
	}
	return rows
}

// showAlias prints an alias that was asked for as if it were an account.
func (c *userShowCmd) showAlias(io stdio, a admin.Alias) error {
	io.warn("%s is no account but an alias", a.Address)
	if c.JSON {
		return io.json(a)
	}
	return io.table(aliasColumns, aliasRows([]admin.Alias{a}))
}

type userListCmd struct {
	dataFlags
	Prefix string `arg:"" optional:"" help:"Only addresses that begin so, or those of a domain."`
	Sort   string `help:"address, or the largest first: size, messages." enum:"address,size,messages" default:"address"`
}

// Run prints the accounts.
func (c *userListCmd) Run(ctx context.Context, io stdio) error {
	return listing[admin.User]{
		op: admin.UserList, name: func(u admin.User) string { return u.Address }, heading: userColumns, rows: userRows,
		order: map[string]func(a, b admin.User) int{
			"size":     func(a, b admin.User) int { return cmp.Compare(b.Bytes, a.Bytes) },
			"messages": func(a, b admin.User) int { return cmp.Compare(b.Messages, a.Messages) },
		}[c.Sort],
	}.print(ctx, io, c.dataFlags, c.Prefix)
}

const userColumns = "address shard messages size quota log-in node"

func userRows(list []admin.User) [][]string {
	rows := make([][]string, len(list))
	for i, u := range list {
		login, messages, bytes := "yes", "?", "?" // unknown while its shard cannot be asked
		if u.Messages >= 0 {
			messages, bytes = strconv.FormatInt(u.Messages, 10), bytes64(u.Bytes)
		}
		if u.Disabled {
			login = "no"
		}
		if u.Origin == "withdrawn" {
			login = u.Origin
		}
		rows[i] = []string{
			u.Address, strconv.FormatUint(uint64(u.Shard), 10), messages, bytes, quotaText(u.Quota), login,
			orDash(cmp.Or(u.Host, u.Leader)),
		}
	}
	return rows
}

// warnQuota tells of a quota that holds no mail: a unit was forgotten, most likely.
func warnQuota(io stdio, quota *quota) {
	const least = 1 << 20
	if quota != nil && *quota > 0 && *quota < least {
		io.warn("a quota of %d bytes holds next to no mail: more is written with a unit, as 500M or 2G", *quota)
	}
}

// quotaText is a quota for people.
func quotaText(bytes int64) string {
	if bytes <= 0 {
		return "none"
	}
	return bytes64(bytes)
}
