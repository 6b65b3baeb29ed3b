package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// deletedFlags select deleted mail within an account.
type deletedFlags struct {
	Since  timeArg `help:"Only mail deleted since this time: an age such as 2d or 30m, or a time such as 2026-01-31T15:04." placeholder:"TIME"`
	Folder string  `help:"Only this folder and its subfolders." placeholder:"NAME"`
}

func (f deletedFlags) request(name string) admin.DeletedRequest {
	return admin.DeletedRequest{Name: name, Since: f.Since.at(time.Now()), Folder: f.Folder}
}

type undeleteCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address, or id: and the account ID."`
	deletedFlags
	Into    string `help:"Copy the mail to this account instead. If the address had a previous owner, that owner's mail is copied." placeholder:"ADDRESS"`
	ToInbox bool   `help:"Put the messages in the Inbox instead of the folders that they were deleted from."`
	DryRun  bool   `help:"Show what would be recovered, and change nothing."`
	Yes     bool   `help:"Confirm bringing back an account from before its domain was added, which may be a former customer's. Required if the domain has a plan."`

	Notify     bool `help:"Also notify the participants of recovered upcoming meetings, who may still see them as canceled or declined."`
	NotifyOnly bool `help:"Notify the participants of meetings that were recovered earlier, and recover nothing more."`
}

func (c *undeleteCmd) Run(ctx context.Context, io stdio) error {
	stop := time.AfterFunc(5*time.Second, func() { io.warn("still working; it is safe to interrupt this command and run it again") })
	r, err := call(ctx, c.dataFlags, ops.Undelete, admin.UndeleteRequest{
		DeletedRequest: c.request(c.Address), Into: c.Into, ToInbox: c.ToInbox, DryRun: c.DryRun, Notify: c.Notify, NotifyOnly: c.NotifyOnly,
		Confirm: c.Yes,
	})
	if stop.Stop(); admin.NotFound(err) || err == nil && !r.Revived && len(r.ByFolder) == 0 {
		if s, err := call(ctx, c.dataFlags, ops.ClusterSet, admin.Settings{}); err == nil && !keepsDeleted(s) {
			io.warn("deleted mail is not kept, because %s", undeleteOff)
		}
	}
	if err != nil {
		return err
	}
	if c.JSON {
		err = io.json(r)
	} else {
		err = c.print(io, r)
		c.printMeetings(io, r)
		printBookings(io, r.Account.Address, r.Bookings, r.BookingCount)
		if c.Folder != "" && !r.Revived && len(r.ByFolder) == 0 {
			c.printOtherFolders(ctx, io)
		}
	}
	owner, is := r.Account.Address, "is now"
	if r.Into != nil {
		owner = r.Into.Address
	}
	if r.DryRun {
		is = "would be"
	}
	if r.OverQuota {
		io.warn("%s %s over its quota, and receives no mail until some is deleted or the quota is raised with `covey user set --quota`", owner, is)
	}
	if r.Revived && !r.DryRun {
		c.warnIfDisabled(ctx, io, r.Account.Address)
	}
	for _, a := range r.Previous {
		io.warn("the mail of a previous owner of %s, removed %s, was left alone; to copy it, use `covey undelete id:%d --into ADDRESS`", a.Address, deletedTime(a.Removed), a.ID)
	}
	if err == nil && r.Failed > 0 {
		err = fmt.Errorf("%s could not be recovered; the first error was: %s", plural(r.Failed, "item"), r.Error)
	}
	return err
}

// warnIfDisabled is for a recovered account, which keeps the state in which it was removed.
func (c *undeleteCmd) warnIfDisabled(ctx context.Context, io stdio, address string) {
	u, err := call(ctx, c.dataFlags, ops.UserShow, admin.Name{Name: address})
	if err == nil && u.Disabled {
		io.warn("%s is still disabled; to allow logins, run `covey user set %[1]s --enable`", address)
	}
}

// printOtherFolders names the folders that have deleted mail, in case --folder was mistyped.
func (c *undeleteCmd) printOtherFolders(ctx context.Context, io stdio) {
	const limit = 20
	req := admin.UndeleteRequest{DeletedRequest: c.request(c.Address), Into: c.Into, ToInbox: c.ToInbox, DryRun: true}
	req.Folder = ""
	all, err := call(ctx, c.dataFlags, ops.Undelete, req)
	if err != nil || len(all.ByFolder) == 0 {
		return
	}
	var names []string
	for _, f := range all.ByFolder[:min(limit, len(all.ByFolder))] {
		names = append(names, oneLine(f.Name))
	}
	if more := len(all.ByFolder) - limit; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	fmt.Fprintf(io.out, "other folders have mail to recover (names are case-sensitive): %s\n", strings.Join(names, ", "))
}

const undeleteOff = "undelete is off; turn it on with `covey cluster set --keep-deleted 7d`"

func keepsDeleted(s admin.Settings) bool { return s.KeepDeleted != nil && *s.KeepDeleted > 0 }

func (c *undeleteCmd) print(io stdio, r admin.Undeleted) error {
	recovered, copied := "recovered", "copied"
	if r.DryRun {
		recovered, copied = "would recover", "would copy"
	}
	if r.Revived {
		fmt.Fprintf(io.out, "%s account %s with its mail and password, but without sessions or app passwords\n", recovered, r.Account.Address)
	}
	var rows [][]string
	for _, f := range r.ByFolder {
		rows = append(rows, []string{f.Name, strconv.FormatInt(f.Messages, 10), formatSize(f.Bytes)})
	}
	if len(rows) > 0 {
		if err := io.table("folder messages size", rows); err != nil {
			return err
		}
	}
	switch {
	case r.Into != nil:
		fmt.Fprintf(io.out, "%s %s from %s (id:%d) to %s\n", copied, deletedText(r.DeletedTotal), r.Account.Address, r.Account.ID, r.Into.Address)
	case len(rows) > 0 && c.ToInbox:
		fmt.Fprintf(io.out, "%s %s to the Inbox of %s\n", recovered, deletedText(r.DeletedTotal), r.Account.Address)
	case len(rows) > 0 || r.Objects > 0:
		fmt.Fprintf(io.out, "%s %s for %s\n", recovered, deletedText(r.DeletedTotal), r.Account.Address)
	case !r.Revived && r.Failed == 0 && !c.NotifyOnly:
		fmt.Fprintf(io.out, "nothing to recover for %s\n", r.Account.Address)
	}
	if r.SkippedObjects > 0 {
		fmt.Fprintf(io.out, "skipped %s that the account already has\n", objectsText(r.SkippedObjects))
	}
	if r.Skipped > 0 {
		fmt.Fprintf(io.out, "skipped %s that the account already has\n", plural(r.Skipped, "message"))
	}
	return nil
}

func (c *undeleteCmd) printMeetings(io stdio, r admin.Undeleted) {
	if r.MeetingCount == 0 {
		if c.NotifyOnly {
			fmt.Fprintf(io.out, "%s has no recovered meetings whose participants need to be notified\n", r.Account.Address)
		}
		return
	}
	heading := "the participants of %s have not been notified of the recovery:\n"
	if r.Notified {
		heading = "notifying the participants of %s:\n"
	}
	fmt.Fprintf(io.out, heading, plural(r.MeetingCount, "upcoming meeting"))
	for _, m := range r.Meetings {
		fmt.Fprintf(io.out, "  %s\n", m)
	}
	if more := r.MeetingCount - int64(len(r.Meetings)); more > 0 {
		fmt.Fprintf(io.out, "  and %d more\n", more)
	}
	if !r.Notified {
		fmt.Fprintf(io.out, "to notify them, run `covey undelete %s --notify-only`\n", r.Account.Address)
	}
}

// printBookings lists the first of the meetings whose rooms were requested again.
func printBookings(io stdio, account string, first []string, count int64) {
	if count == 0 {
		return
	}
	fmt.Fprintf(io.out, "%s: requested the rooms of %s; the organizer gets their answers by mail:\n", account, plural(count, "upcoming meeting"))
	for _, m := range first {
		fmt.Fprintf(io.out, "  %s\n", m)
	}
	if more := count - int64(len(first)); more > 0 {
		fmt.Fprintf(io.out, "  and %d more\n", more)
	}
}

// deletedText returns a phrase such as "3 messages (12 KiB) and 1 folder".
func deletedText(t admin.DeletedTotal) string {
	text := fmt.Sprintf("%s (%s)", plural(t.Messages, "message"), formatSize(t.Bytes))
	if t.Folders > 0 {
		text += " and " + plural(t.Folders, "folder")
	}
	if t.Objects > 0 {
		text += " and " + objectsText(t.Objects)
	}
	return text
}

func objectsText(n int64) string { return plural(n, "calendar or contact item") }

func deletedTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.DateTime)
}

type deletedCmd struct {
	List  deletedListCmd  `cmd:"" help:"List the deleted messages, folders, events and contacts of an account, or the accounts that have any."`
	Purge deletedPurgeCmd `cmd:"" help:"Permanently delete an account's deleted messages, folders, events and contacts now. To remove their bytes from the disks too, run covey compact --erase afterwards."`
}

type deletedListCmd struct {
	dataFlags
	Address string `arg:"" optional:"" help:"Account address, or id: and the account ID."`
	deletedFlags
}

func (c *deletedListCmd) Run(ctx context.Context, io stdio) error {
	if c.Address != "" {
		return c.listItems(ctx, io)
	}
	if c.deletedFlags != (deletedFlags{}) {
		return usageError("--since and --folder need an address")
	}
	var req admin.DeletedAccountsRequest
	next := func() ([]admin.DeletedAccount, error) {
		list, err := call(ctx, c.dataFlags, ops.DeletedAccounts, req)
		if n := len(list); n > 0 {
			req.Shard, req.After = list[n-1].Shard, list[n-1].ID
		}
		return list, err
	}
	return printPages(io, c.dataFlags, "address id messages folders size removed other_items", next, func(a admin.DeletedAccount) []string {
		return []string{a.Address, fmt.Sprintf("id:%d", a.ID), fmt.Sprint(a.Messages), fmt.Sprint(a.Folders), formatSize(a.Bytes + a.ObjectBytes), deletedTime(a.Removed), fmt.Sprint(a.Objects)}
	})
}

func (c *deletedListCmd) listItems(ctx context.Context, io stdio) error {
	req, more := c.request(c.Address), true
	next := func() (items []admin.DeletedItem, err error) {
		for more && len(items) == 0 && err == nil {
			var page admin.DeletedPage
			page, err = call(ctx, c.dataFlags, ops.DeletedList, req)
			items, req.After, more = page.Items, page.Next, page.Next != 0
		}
		return items, err
	}
	return printPages(io, c.dataFlags, "deleted kind size received folder", next, func(e admin.DeletedItem) []string {
		return []string{deletedTime(e.Deleted), e.Kind, formatSize(e.Bytes), deletedTime(e.Received), e.Folder}
	})
}

type deletedPurgeCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address, or id: and the account ID."`
	deletedFlags
	Yes bool `help:"Do not ask for confirmation. Implied if standard input is not a terminal."`
}

func (c *deletedPurgeCmd) Run(ctx context.Context, io stdio) error {
	if !c.Yes && io.interactive() {
		warning := "The purged messages, folders, events and contacts of " + c.Address + " can no longer be recovered with `covey undelete`. " +
			"Messages that an admin has removed from the account are purged too, so `covey mail undo` cannot restore them."
		if err := io.confirm(ctx, warning); err != nil {
			return err
		}
	}
	total, err := call(ctx, c.dataFlags, ops.DeletedPurge, c.request(c.Address))
	if err == nil {
		c.warnIfRemoved(ctx, io)
	}
	if err == nil && c.JSON {
		return io.json(total)
	}
	return done(io, c.dataFlags, err, "purged "+deletedText(total)+" of "+c.Address)
}

// warnIfRemoved explains that the mail which an account had when it was removed is not purged.
func (c *deletedPurgeCmd) warnIfRemoved(ctx context.Context, io stdio) {
	found, err := call(ctx, c.dataFlags, ops.FindAccount, admin.Name{Name: c.Address})
	if err != nil || found.Current != nil {
		return
	}
	for _, a := range found.Removed {
		io.warn("%s is a removed account, and the rest of its mail is still kept: delete it with `covey user remove --purge id:%d`", a.Address, a.ID)
	}
}

// printPages prints the items that next returns, until it returns none.
func printPages[T any](io stdio, f dataFlags, heading string, next func() ([]T, error), row func(T) []string) error {
	list, table := jsonList{out: io.out}, columns{out: io.out}
	for rows := [][]string{strings.Fields(strings.ToUpper(heading))}; ; rows = nil {
		page, err := next()
		if err != nil {
			return err
		}
		for _, item := range page {
			rows = append(rows, row(item))
		}
		switch {
		case !f.JSON:
			err = table.print(rows)
		case len(page) == 0:
			err = list.end()
		default:
			err = addAll(&list, page)
		}
		if err != nil || len(page) == 0 {
			return err
		}
	}
}
