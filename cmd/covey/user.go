package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

type userCmd struct {
	Add      userAddCmd      `cmd:"" help:"Create an account. The command prompts for the password, or reads it from standard input."`
	Invite   userInviteCmd   `cmd:"" help:"Print or mail a single-use link with which the owner of an account chooses its password. Creates the account if it does not exist."`
	List     userListCmd     `cmd:"" help:"List accounts, or search them by name."`
	Show     userShowCmd     `cmd:"" help:"Show one account."`
	Set      userSetCmd      `cmd:"" help:"Change an account's quota, profile or login settings."`
	Bulk     userBulkCmd     `cmd:"" help:"Disable, enable, log out or remove several accounts, or set their quota. Shows the result for each, and fails if any of them failed."`
	Sessions userSessionsCmd `cmd:"" help:"Show an account's open sessions, past logins and failed logins."`
	Logout   userLogoutCmd   `cmd:"" help:"Log an account out of all sessions on all nodes."`
	Secure   userSecureCmd   `cmd:"" help:"Lock a thief out of an account. Shows its recent logins and settings, ends its sessions, resets its password, holds its outbound mail, and turns off app passwords, single sign-on links, forwarding, filters and scripts."`
	Unblock  userUnblockCmd  `cmd:"" help:"Confirm that a secured account's password was changed in SQL or LDAP, and allow logins again."`
	Share    userShareCmd    `cmd:"" help:"Give another account access to a mailbox, or change that access."`
	Unshare  userUnshareCmd  `cmd:"" help:"Remove an account's access to a shared mailbox, and end its sessions there."`
	Shares   userSharesCmd   `cmd:"" help:"List shared mailboxes and who has access to them."`

	ShareCalendar   userShareCalendarCmd   `cmd:"" help:"Give another account access to calendars, or change that access."`
	UnshareCalendar userUnshareCalendarCmd `cmd:"" help:"Remove an account's access to another's calendars."`
	CalendarShares  userCalendarSharesCmd  `cmd:"" help:"List shared calendars and who has access to them."`

	Link   userLinkCmd   `cmd:"" help:"Let a user of the OpenID Connect provider log in to an account."`
	Unlink userUnlinkCmd `cmd:"" help:"Remove an account's links to OpenID Connect users, and end its sessions."`
	Leave  userLeaveCmd  `cmd:"" help:"Show everything that someone who leaves has. With flags, disable the account, forward or answer its new mail, copy its mail to a colleague, and remove it once the copy is verified."`
	Remove userRemoveCmd `cmd:"" help:"Remove an account. Its mail is deleted after the time set with covey cluster set --keep-deleted."`
	Rename userRenameCmd `cmd:"" help:"Change an account's address. The old address becomes an alias."`
	Move   userMoveCmd   `cmd:"" help:"Move an account to another shard while it stays in use."`
	Import userImportCmd `cmd:"" help:"Create accounts from a CSV file, a Dovecot passwd-file or a plain list of addresses and passwords."`
}

type userAddCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
	Quota   quota  `help:"Storage quota, such as 2GiB or 500M; 0 for no limit, -1 for the default." default:"-1" placeholder:"SIZE"`
	Hash    string `help:"Store this password hash instead of asking for a password. The hash must start with a {SCHEME} prefix." placeholder:"HASH" xor:"password"`

	NoPassword  bool `help:"Create the account without a password, for a user who logs in with single sign-on; see covey user link." xor:"password"`
	OnOldServer bool `help:"Send the account's mail to the old server of its split domain, and defer its logins."`
}

func (c *userAddCmd) Run(ctx context.Context, io stdio) error {
	req := admin.UserRequest{Address: c.Address}
	if c.OnOldServer {
		req.OnOldServer = &c.OnOldServer
	}
	if c.Quota >= 0 {
		req.Quota = (*int64)(&c.Quota)
	}
	warnQuota(io, &c.Quota)
	policy := passwordCheck{address: c.Address}
	if c.Hash != "" {
		req.Hash = &c.Hash
	} else if c.NoPassword {
		req.NoPassword = true
	} else {
		if err := c.checkAvailable(ctx); err != nil {
			return err
		}
		policy.minLength = clusterMinLength(ctx, c.dataFlags)
		password, err := policy.read(ctx, io, "Password for "+c.Address+": ")
		if err != nil {
			return err
		}
		req.Password = &password
	}
	u, err := call(ctx, c.dataFlags, ops.UserAdd, req)
	if err == nil {
		policy.warn(io, req)
	}
	result := "added"
	if u.Messages > 0 {
		result = "converted to a local account, keeping its " + plural(u.Messages, "message")
	}
	return done(io, c.dataFlags, err, "account "+c.Address+" "+result)
}

// checkAvailable returns an error if the address is invalid, its domain is unknown or the account
// exists. It runs before the password prompt. An account from an external database is available,
// because it can be converted to a local one.
func (c *userAddCmd) checkAvailable(ctx context.Context) error {
	if _, err := call(ctx, c.dataFlags, ops.UserShow, admin.Name{Name: c.Address}); admin.Invalid(err) {
		return err
	}
	list, err := call(ctx, c.dataFlags, ops.UserList, admin.Page{Prefix: c.Address, Limit: 1})
	if err == nil && len(list) > 0 && strings.EqualFold(list[0].Address, c.Address) && list[0].Origin == "" {
		err = fmt.Errorf("account %s already exists: use `covey passwd` to change its password", c.Address)
	}
	return err
}

type userSetCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
	Quota   *quota `help:"Storage quota, such as 2GiB or 500M; 0 for no limit, -1 for the default." placeholder:"SIZE"`
	Disable bool   `help:"Disable login. The account still receives mail." xor:"login"`
	Enable  bool   `help:"Enable login." xor:"login"`

	Room   bool `help:"Treat the account as a meeting room, which accepts the invitations of colleagues if it is free." xor:"room"`
	NoRoom bool `help:"Make a room an ordinary account again. Its events are kept." xor:"room"`

	Migrating   bool `help:"Defer the account's mail and logins, as covey import does between passes." xor:"migrating"`
	NoMigrating bool `help:"Accept mail and logins again, for example after abandoning an import." xor:"migrating"`

	OnOldServer   bool `help:"Send the account's mail to the old server of its split domain, and defer its logins." xor:"migrating"`
	NoOnOldServer bool `help:"Stop sending the account's mail to the old server. It is deferred until the final import pass." xor:"migrating"`

	forwardFlags

	Name   *string  `help:"User's full name. To remove the name or any other profile field, give it an empty value." placeholder:"TEXT"`
	Phone  *string  `help:"Phone number." placeholder:"TEXT"`
	Postal *string  `name:"address" help:"Postal address." placeholder:"TEXT"`
	Field  []string `help:"Set a custom profile field, such as desk=7." placeholder:"KEY=VALUE" sep:"none"`

	NoSecondFactor bool `help:"Turn off the account's two-factor authentication until the user sets it up again, for example after the user has lost their device."`
	NoAppPasswords bool `help:"Delete the account's existing app passwords. The user can create new ones."`
	NoFilters      bool `help:"Turn off the account's filters and Sieve script. They are kept, and the user can turn them on again."`

	kong.Plugins // holds the result of optionFlags
}

// info returns the profile fields to change. An empty value removes a field.
func (c *userSetCmd) info() (map[string]string, error) {
	info := make(map[string]string)
	for _, f := range c.Field {
		key, value, ok := strings.Cut(f, "=")
		if !ok || key == "" {
			return nil, usageError("--field " + f + ": expected KEY=VALUE, or KEY= to remove the field")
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

func (c *userSetCmd) Run(ctx context.Context, io stdio) error {
	info, err := c.info()
	if err != nil {
		return err
	}
	table := settings.AccountOptions()
	options, err := givenOptions(table, c.Plugins)
	if err != nil {
		return err
	}
	req := admin.UserRequest{
		Address: c.Address, Quota: (*int64)(c.Quota), Info: info, NoSecondFactor: c.NoSecondFactor, NoAppPasswords: c.NoAppPasswords,
		NoFilters: c.NoFilters, Forward: c.request(), Options: options,
	}
	if c.Disable || c.Enable {
		req.Disabled = &c.Disable
	}
	if c.Migrating || c.NoMigrating {
		req.Migrating = &c.Migrating
	}
	if c.OnOldServer || c.NoOnOldServer {
		req.OnOldServer = &c.OnOldServer
	}
	if c.Room || c.NoRoom {
		req.Room = &c.Room
	}
	switches := cmp.Or(req.Disabled, req.Room, req.Migrating, req.OnOldServer) != nil
	revokes := c.NoSecondFactor || c.NoAppPasswords || c.NoFilters
	if !switches && !revokes && req.Quota == nil && req.Forward == nil && len(info)+len(options) == 0 {
		return usageError("nothing to change: use --quota, --disable, --enable, --room, --no-room, --migrating, --no-migrating, --on-old-server, --no-on-old-server, --forward, --no-forward, --name, --phone, --address, --field, " +
			optionFlagNames(table) + ", --no-second-factor, --no-app-passwords or --no-filters")
	}
	warnQuota(io, c.Quota)
	u, err := call(ctx, c.dataFlags, ops.UserSet, req)
	text := "account " + c.Address + " changed"
	if req.Forward != nil && u.Forward != nil {
		text += ": it " + forwardText(u.Forward) + forwardDelay(u)
	} else if req.Forward != nil {
		text += ": it does not forward"
	}
	return done(io, c.dataFlags, err, text)
}

type userRenameCmd struct {
	dataFlags
	Old string `arg:"" help:"Current address."`
	New string `arg:"" help:"New address, in any of your domains."`
}

func (c *userRenameCmd) Run(ctx context.Context, io stdio) error {
	u, err := call(ctx, c.dataFlags, ops.UserRename, admin.RenameRequest{Address: c.Old, To: c.New})
	return done(io, c.dataFlags, err, fmt.Sprintf("account %s renamed to %s; the old address is now an alias, and mail clients must log in with the new one", c.Old, u.Address))
}

type userShowCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
}

func (c *userShowCmd) Run(ctx context.Context, io stdio) error {
	u, err := call(ctx, c.dataFlags, ops.UserShow, admin.Name{Name: c.Address})
	if admin.NotFound(err) {
		if a, aliasErr := call(ctx, c.dataFlags, ops.AliasShow, admin.Name{Name: c.Address}); aliasErr == nil {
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
		leader = "unknown (no quorum, or an election is in progress)"
	}
	fmt.Fprintf(io.out, "\nshard %d: leader %s; replicas on %s\n", u.Shard, leader, strings.Join(u.Nodes, ", "))
	switch u.Origin {
	case "outside":
		fmt.Fprintln(io.out, "managed by an external database: `covey user add` converts it to a local account")
	case "withdrawn":
		fmt.Fprintln(io.out, "removed from the external database: it receives no mail, and its stored mail is kept until `covey user remove`")
	}
	if u.Room {
		fmt.Fprintln(io.out, "room: colleagues book it by inviting it, and lists of everyone leave it out")
	}
	printAccountOptions(io, u.Options)
	for _, use := range u.Serves {
		fmt.Fprintln(io.out, "serves as "+use)
	}
	if u.Deleted != nil && u.Migrating {
		fmt.Fprintf(io.out, "deleted mail: %s can be recovered once the import is finished\n", deletedText(*u.Deleted))
	} else if u.Deleted != nil {
		fmt.Fprintf(io.out, "deleted mail: %s can be recovered with `covey undelete`\n", deletedText(*u.Deleted))
	}
	if u.OnOldServer {
		fmt.Fprintln(io.out, "on the old server: its mail follows the domain's split route, and logins are deferred")
	} else if u.Migrating {
		fmt.Fprintln(io.out, c.advice("migrating: mail and logins are deferred until the import is finished, or until you run `covey user set "+u.Address+" --no-migrating`"))
	}
	if u.DomainSuspended {
		fmt.Fprintln(io.out, "suspended: its domain is suspended, so it receives mail but cannot log in or send")
	}
	if u.Blocked != "" {
		fmt.Fprintln(io.out, c.advice(blockedText(u.Address, u.Blocked)))
	}
	if u.Forward != nil {
		fmt.Fprintln(io.out, forwardText(u.Forward)+forwardDelay(u))
	}
	if !u.InvitationExpires.IsZero() {
		fmt.Fprintln(io.out, "invitation: not used yet, expires", localTime(u.InvitationExpires))
	}
	if !u.InvitationExpired.IsZero() {
		fmt.Fprintln(io.out, "invitation: expired", localTime(u.InvitationExpired))
	}
	if u.SecondFactor {
		fmt.Fprintln(io.out, "two-factor authentication: on")
	}
	for _, i := range u.Identities {
		fmt.Fprintln(io.out, "linked to:", i.Subject, "at", i.Issuer)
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

// infoRows formats a user's profile fields, the standard ones first.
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

// showAlias prints an alias that was given to "user show".
func (c *userShowCmd) showAlias(io stdio, a admin.Alias) error {
	io.warn("%s is an alias, not an account", a.Address)
	if c.JSON {
		return io.json(a)
	}
	return io.table(aliasColumns, aliasRows([]admin.Alias{a}))
}

type userListCmd struct {
	dataFlags
	Prefix string `arg:"" optional:"" help:"Show only addresses that start with this text. If it is one of your domains, show the addresses in that domain."`
	Sort   string `help:"Sort by address, size or messages. When sorting by size or messages, the largest accounts come first." enum:"address,size,messages" default:"address"`

	Search  *string `help:"Show the accounts that have these words in their name or address, ignoring case and accents, with their last login and two-factor status. An empty text matches all accounts." placeholder:"TEXT"`
	Removed bool    `help:"List the removed accounts that can still be recovered, in the order of their removal."`
	Invited bool    `help:"List the accounts that have not used their invitation link, and when it expires or expired."`

	NearlyFull bool `help:"List the accounts that use at least 80% of their quota, fullest first. A prefix must be a domain."`
}

func (c *userListCmd) Run(ctx context.Context, io stdio) error {
	if c.NearlyFull {
		return c.listNearlyFull(ctx, io)
	}
	if c.Invited {
		return c.listInvited(ctx, io)
	}
	if c.Search != nil {
		return c.search(ctx, io)
	}
	if c.Removed {
		return c.listRemoved(ctx, io)
	}
	return listing[admin.User]{
		op: ops.UserList, name: func(u admin.User) string { return u.Address }, heading: userColumns, rows: userRows,
		order: c.order(),
	}.print(ctx, io, c.dataFlags, c.Prefix)
}

// order returns the comparison for --sort, or nil for the node's own order.
func (c *userListCmd) order() func(a, b admin.User) int {
	return map[string]func(a, b admin.User) int{
		"size":     func(a, b admin.User) int { return cmp.Compare(b.Bytes, a.Bytes) },
		"messages": func(a, b admin.User) int { return cmp.Compare(b.Messages, a.Messages) },
	}[c.Sort]
}

const userColumns = "address shard messages size quota login node"

func userRows(list []admin.User) [][]string {
	rows := make([][]string, len(list))
	for i, u := range list {
		messages, bytes := usageCells(u)
		rows[i] = []string{
			u.Address, strconv.FormatUint(uint64(u.Shard), 10), messages, bytes, settings.FormatQuota(u.Quota), loginCell(u),
			orDash(cmp.Or(u.Host, u.Leader)),
		}
	}
	return rows
}

func usageCells(u admin.User) (messages, bytes string) {
	if u.Messages < 0 { // unknown while the shard is unreachable
		return "?", "?"
	}
	return strconv.FormatInt(u.Messages, 10), formatSize(u.Bytes)
}

// loginCell says whether an account can log in, or why not. For a room, it says that instead of yes.
func loginCell(u admin.User) string {
	switch {
	case u.Origin == "withdrawn":
		return u.Origin
	case u.Disabled:
		return "no"
	case u.Blocked != "":
		return "blocked"
	case u.DomainSuspended:
		return "suspended"
	case u.OnOldServer:
		return "old-server"
	case u.Migrating:
		return "migrating"
	case u.AwaitsPassword:
		return "invited"
	case u.Room:
		return "room"
	}
	return "yes"
}

// warnQuota warns about a tiny quota, which usually means that the unit was left out.
func warnQuota(io stdio, quota *quota) {
	const minQuota = 1 << 20
	if quota != nil && *quota > 0 && *quota < minQuota {
		io.warn("a quota of %d bytes is too small for most mail: did you forget a unit, as in 500M or 2G?", *quota)
	}
}

// migratingText describes the migrating accounts for covey status.
func migratingText(m admin.Migrating) string {
	if m.OnOldServer > 0 {
		return fmt.Sprintf("%s on the old server, and %d with mail deferred until the final import pass: see `covey user list`", plural(m.OnOldServer, "account"), m.Accounts-m.OnOldServer)
	}
	list := strings.Join(m.First, ", ")
	if more := m.Accounts - len(m.First); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("%s migrating, with mail and logins deferred (%s): finish the import, or run `covey user set ADDRESS --no-migrating`", plural(m.Accounts, "account"), list)
}
