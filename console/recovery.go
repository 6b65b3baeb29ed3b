package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// maxDeletedItems limits how many deleted messages and folders are read for one page.
const maxDeletedItems = 100_000

// A deletedFolder sums up what was deleted from a folder.
type deletedFolder struct {
	Name            string
	Gone            bool // the folder itself was deleted
	Messages, Bytes int64
	Last            time.Time
}

type recoveryPage struct {
	accountPage
	Folders   []deletedFolder
	Objects   int64           // deleted calendars, address books and their items
	Recovered admin.Undeleted // only its meetings
	Truncated bool
	Keep      string // how long deleted mail is kept; empty if it is not
	Backups   backupList
}

func (v *request) showRecovery() (err error) {
	var page recoveryPage
	if page.accountPage, err = v.loadAccount("recover"); err != nil {
		return err
	}
	if page.Folders, page.Truncated, err = v.deletedFolders(page.Address); err != nil {
		return err
	}
	if i := slices.IndexFunc(page.Folders, func(f deletedFolder) bool { return f.Name == "" }); i >= 0 {
		page.Objects = page.Folders[i].Messages
		page.Folders = slices.Delete(page.Folders, i, i+1)
	}
	if keep := v.s.cfg.Control.KeepDeleted(); keep > 0 {
		page.Keep = formatDuration(keep)
	}
	if page.Editable && v.may(admin.Undelete) {
		preview := admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: page.Address}, NotifyOnly: true, DryRun: true}
		page.Recovered, _ = call(v, ops.Undelete, preview) // it is rejected during an import or upgrade, and the rest of the page is useful
	}
	if v.may(admin.BackupRestore) {
		page.Backups = v.listBackups()
	}
	return v.show("account-recover", page.Address, page)
}

// deletedFolders groups an account's deleted mail by folder, most recently deleted first. Events and
// contacts are grouped under the empty name.
func (v *request) deletedFolders(address string) (list []deletedFolder, truncated bool, err error) {
	folders := make(map[string]deletedFolder)
	req := admin.DeletedRequest{Name: address}
	for items := 0; !truncated; truncated = items >= maxDeletedItems {
		page, err := call(v, ops.DeletedList, req)
		if err != nil {
			return nil, false, err
		}
		for _, item := range page.Items {
			f := folders[item.Folder]
			f.Name, f.Last, f.Bytes = item.Folder, item.Deleted, f.Bytes+item.Bytes
			if item.Kind == "folder" {
				f.Gone = true
			} else {
				f.Messages++
			}
			folders[item.Folder] = f
		}
		if items, req.After = items+len(page.Items), page.Next; page.Next == 0 {
			break
		}
	}
	return slices.SortedFunc(maps.Values(folders), func(a, b deletedFolder) int {
		return cmp.Or(b.Last.Compare(a.Last), strings.Compare(a.Name, b.Name))
	}), truncated, nil
}

func (v *request) undelete() error {
	address := v.field("address")
	req := admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: address, Folder: v.r.Form.Get("folder")}, ToInbox: v.field("to") == "inbox"}
	req.NotifyOnly = v.field("notify") != ""
	res, err := call(v, ops.Undelete, req)
	if err != nil {
		return err
	}
	if req.NotifyOnly {
		return v.done(accountURL("recover", address), "The participants of "+plural(res.MeetingCount, "meeting")+" will be notified.")
	}
	notice := "Recovered " + plural(res.Messages, "message")
	if res.Folders > 0 {
		notice += " and " + plural(res.Folders, "folder")
	}
	notice += andObjects(res.Objects)
	if req.ToInbox {
		notice += " to the Inbox"
	}
	if res.Failed > 0 {
		return invalid(notice + ", but " + plural(res.Failed, "item") + " could not be recovered. " + sentence(res.Error))
	}
	if notice += "."; res.OverQuota {
		notice += " The account is now over its quota."
	}
	return v.done(accountURL("recover", address), notice)
}

// andObjects continues a count of messages.
func andObjects(n int64) string {
	if n == 0 {
		return ""
	}
	return " and " + plural(n, "calendar or contact item")
}

// restore restores mail from a backup, after a dry run that the administrator confirms.
func (v *request) restore() error {
	req := admin.BackupRestoreRequest{Address: v.field("address"), Run: v.field("run"), Folder: v.field("folder"), DryRun: !v.confirmed()}
	back := accountURL("recover", req.Address)
	res, err := call(v, ops.BackupRestore, req)
	var notes string
	if res.Outbound > 0 {
		notes = " The restore also puts " + plural(res.Outbound, "outbound message") + " back in the queue, on hold, because queued mail may have been sent since the backup."
	}
	if res.DifferentObjects > 0 {
		notes += " The account keeps its version of " + plural(res.DifferentObjects, "calendar or contact item") + " that changed since the backup."
	}
	switch {
	case err != nil:
		return err
	case req.DryRun:
		return v.confirm(confirmation{Title: "Restore the mail of " + req.Address + "?", Button: "Restore", Safe: true, Cancel: back, Effects: []string{
			plural(res.Restored, "message") + " (" + formatSize(res.Bytes) + ")" + andObjects(res.Objects) + " will be added from the backup. That includes mail that the user deleted on purpose." + notes,
			"The account already has " + plural(res.Present, "message") + " of the backup. Nothing is overwritten or deleted.",
			"Keep the page open until the restore is complete. If it is interrupted, you can safely repeat it.",
		}})
	case !res.Complete:
		return invalid("Restored " + plural(res.Restored, "message") + ", but some data could not be restored, including " + plural(res.Failed, "message") + ". An earlier backup may have it." + notes)
	}
	return v.done(back, "Restored "+plural(res.Restored, "message")+andObjects(res.Objects)+"."+notes)
}

// A backupList holds the backups in the repository, newest first.
type backupList struct {
	Runs    []admin.BackupRun
	Problem string // why they cannot be listed
}

// listBackups reports a failure in the result, because the rest of the page is useful without it.
func (v *request) listBackups() backupList {
	ctx, cancel := context.WithTimeout(v.ctx, 10*time.Second)
	defer cancel()
	runs, err := control.Run(ctx, v.s.cfg.Control, ops.BackupRuns, admin.Empty{})
	if err != nil {
		return backupList{Problem: v.explain(err).Text}
	}
	return backupList{Runs: runs}
}

func (v *request) showRemovedAccounts() error {
	req := admin.RemovedPage{Prefix: v.searchPrefix()}
	var removed int64
	if _, err := fmt.Sscanf(v.field("after"), "%d-%d", &removed, &req.After.ID); err == nil {
		req.After.Removed = time.Unix(removed, 0)
	}
	var rows []admin.Account
	for len(rows) <= pageSize { // only an empty result marks the end
		part, err := call(v, ops.UserRemoved, req)
		if err != nil {
			return err
		}
		if len(part) == 0 {
			break
		}
		rows, req.After = append(rows, part...), part[len(part)-1]
	}
	next := ""
	if len(rows) > pageSize {
		rows = rows[:pageSize]
		next = fmt.Sprintf("%d-%d", rows[pageSize-1].Removed.Unix(), rows[pageSize-1].ID)
	}
	return v.show("accounts-removed", "Removed accounts", listPage[admin.Account]{v.pager("/accounts/removed", next), rows})
}

// removedAccount returns the removed account whose ID is in the form.
func (v *request) removedAccount() (admin.Account, error) {
	found, err := call(v, ops.FindAccount, admin.Name{Name: "id:" + v.field("id")})
	if err != nil {
		return admin.Account{}, err
	}
	if len(found.Removed) == 0 {
		return admin.Account{}, covey.Errorf(covey.Conflict, "this account has already been recovered")
	}
	return found.Removed[0], nil
}

func (v *request) reviveAccount() error {
	a, err := v.removedAccount()
	if err == nil {
		a, err = call(v, ops.UserRevive, admin.ReviveRequest{ID: a.ID, Confirm: v.confirmed()})
	}
	var former ops.FormerOwnerError
	if errors.As(err, &former) {
		return v.confirm(confirmation{Title: "Recover " + former.Address + "?", Button: "Recover account", Cancel: "/accounts/removed", Effects: []string{former.Error() + "."}})
	}
	if err != nil {
		return err
	}
	return v.done(accountURL("show", a.Address), a.Address+" was recovered with its mail, but without its app passwords.")
}

func (v *request) purgeAccount() error {
	a, err := v.removedAccount()
	if err != nil {
		return err
	}
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Delete " + a.Address + " permanently?", Button: "Delete permanently", Cancel: "/accounts/removed", Effects: []string{
			"All of its mail, calendars, contacts and settings will be deleted now.", "This cannot be undone, except from a backup.",
		}})
	}
	if _, err := call(v, ops.UserPurge, admin.Name{Name: "id:" + strconv.FormatUint(uint64(a.ID), 10)}); err != nil {
		return err
	}
	return v.done("/accounts/removed", a.Address+" was deleted permanently.")
}
