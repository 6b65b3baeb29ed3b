package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// Undelete recovers deleted mail or a removed account, or copies the mail to r.Into.
func (s *Service) Undelete(ctx context.Context, r admin.UndeleteRequest) (admin.Undeleted, error) {
	u := undeletion{client: transfer.NewClient(s.cfg.Transfer), folders: map[string]admin.UndeletedFolder{}}
	level := s.cfg.Directory.Level()
	u.report.DryRun = r.DryRun
	u.keepIdentical = feature.IdenticalMessages.On(level)
	u.toInbox = r.ToInbox
	notify := r.Notify || r.NotifyOnly
	switch {
	case r.RoomsOnly:
		return s.onlyRequestRooms(ctx, r)
	case notify && r.Into != "":
		return u.report, covey.Errorf(covey.Invalid, "--into copies no meetings, so there is nobody to notify")
	case notify && !feature.Scheduling.On(level):
		return u.report, feature.Scheduling.Err()
	case r.ToInbox && r.Into != "":
		return u.report, covey.Errorf(covey.Invalid, "mail that is copied to another account keeps its folders; use either --into or --to-inbox")
	case r.ToInbox && !feature.UndeleteToInbox.On(level):
		return u.report, feature.UndeleteToInbox.Err()
	}
	var err error
	if u.filter, err = deletedFilter(r.DeletedRequest); err != nil {
		return u.report, err
	}
	if err := s.chooseAccounts(ctx, r, &u.report); err != nil {
		return u.report, err
	}
	owner := u.report.Account
	if u.report.Into != nil {
		owner, err = *u.report.Into, s.copyInto(ctx, &u)
	} else if !r.NotifyOnly {
		if err = s.reviveIfRemoved(ctx, &u, r); err == nil {
			err = u.recoverAll(ctx)
		}
	}
	if err == nil {
		err = s.reportMeetings(ctx, &u, r)
	}
	if err != nil {
		return u.report, err
	}
	u.report.ByFolder = slices.AppendSeq([]admin.UndeletedFolder{}, maps.Values(u.folders))
	slices.SortFunc(u.report.ByFolder, func(a, b admin.UndeletedFolder) int { return cmp.Compare(a.Name, b.Name) })
	u.report.OverQuota, err = u.overQuota(ctx, owner)
	return u.report, err
}

// chooseAccounts decides whose mail a request refers to and where it goes. The mail of a previous
// owner never goes to another account unless r.Into names it.
func (s *Service) chooseAccounts(ctx context.Context, r admin.UndeleteRequest, report *admin.Undeleted) error {
	found, err := s.FindAccount(ctx, r.Name)
	if errors.Is(err, covey.NotFound) {
		return fmt.Errorf("%w; a removed account can be recovered only while `covey user list --removed` shows it", err)
	}
	switch {
	case err != nil:
		return err
	case found.Current != nil && (r.Into == "" || len(found.Removed) == 0):
		report.Account, report.Previous = *found.Current, found.Removed
	case r.Into != "" && len(found.Removed) > 1:
		var owners []string
		for _, a := range found.Removed[:min(len(found.Removed), 10)] {
			owners = append(owners, fmt.Sprintf("id:%d (removed %s)", a.ID, a.Removed.UTC().Format(time.RFC3339)))
		}
		return covey.Errorf(covey.Conflict, "%s has had several owners; specify one of them instead of the address: %s", r.Name, strings.Join(owners, ", "))
	default:
		report.Account, report.Previous = found.Removed[0], found.Removed[1:]
	}
	if a := report.Account; !a.Removed.IsZero() && a.Removed.Unix() < r.Since.Unix() {
		return covey.Errorf(covey.NotFound, "account %s was removed at %s, which is earlier than --since", a.Address, a.Removed.UTC().Format(time.RFC3339))
	}
	owner := report.Account
	if r.Into != "" {
		into, err := s.FindAccount(ctx, r.Into)
		if errors.Is(err, covey.NotFound) || err == nil && into.Current == nil {
			return covey.Errorf(covey.NotFound, "--into %s: no such account; create it with `covey user add`", r.Into)
		} else if err != nil {
			return err
		}
		if owner = *into.Current; owner.ID != report.Account.ID {
			report.Into = &owner
		}
	}
	if !owner.Removed.IsZero() { // it returns in its former stage of a migration
		return nil
	}
	return owner.CheckImported()
}

// reviveIfRemoved brings back the account of an undeletion if it was removed.
func (s *Service) reviveIfRemoved(ctx context.Context, u *undeletion, r admin.UndeleteRequest) error {
	a := u.report.Account
	if a.Removed.IsZero() {
		return nil
	}
	copyHint := fmt.Sprintf("`covey undelete id:%d --into ADDRESS`", a.ID)
	if found, err := s.FindAccount(ctx, a.Address); err == nil && found.Current != nil {
		return covey.Errorf(covey.Exists, "%s now belongs to another account; copy the previous owner's mail with %s", a.Address, copyHint)
	}
	if u.filter.Folder != "" {
		return covey.Errorf(covey.Invalid, "account %s was removed; omit --folder to recover the whole account, or copy the folder with %s", a.Address, copyHint)
	}
	removed, err := s.cfg.Directory.RetainedByID(a.ID)
	if err == nil {
		err = s.CheckReturn(ctx, Return{From: removed.Address, LastSeen: a.Removed, Confirmed: r.Confirm || r.DryRun})
	}
	if err != nil {
		return err
	}
	if u.report.Revived = true; u.report.DryRun {
		return nil
	}
	u.report.Account, err = s.Revive(ctx, a.ID, covey.Address{})
	if errors.Is(err, covey.Exists) || errors.Is(err, covey.NotFound) {
		return fmt.Errorf("cannot recover account %s: %w; its mail can be copied with %s", a.Address, err, copyHint)
	}
	if s.cfg.InheritHold != nil { // also after an error, because the account may have returned anyway
		err = cmp.Or(err, s.cfg.InheritHold(context.WithoutCancel(ctx), removed.Address))
	}
	return err
}

// An undeletion is a call of Undelete in progress.
type undeletion struct {
	client  *transfer.Client
	filter  storage.RetainedFilter
	report  admin.Undeleted
	folders map[string]admin.UndeletedFolder

	keepIdentical bool // every node supports storage.Undelete.KeepIdentical
	toInbox       bool
}

// count records a recovered message or folder.
func (u *undeletion) count(e *storage.Retained) {
	if e.IsFolder() {
		u.countFolder(e.Folder)
	} else {
		u.countMessage(e.Folder, e.Message.Size)
	}
}

func (u *undeletion) countFolder(name string) {
	u.report.Folders++
	u.folders[name] = cmp.Or(u.folders[name], admin.UndeletedFolder{Name: name})
}

func (u *undeletion) countMessage(folder string, size int64) {
	u.report.Messages++
	u.report.Bytes += size
	f := u.folders[folder]
	u.folders[folder] = admin.UndeletedFolder{Name: folder, Messages: f.Messages + 1, Bytes: f.Bytes + size}
}

// fail records a message or folder that could not be recovered.
func (u *undeletion) fail(folder string, err error) {
	if u.report.Failed++; u.report.Error == "" {
		u.report.Error = fmt.Sprintf("folder %q: %v", folder, err)
	}
}

// recoverAll locks the account, because a restore may be about to replace the same entries.
func (u *undeletion) recoverAll(ctx context.Context) error {
	if u.report.Account.Migrating { // its UIDs are still assigned by the old server
		notice.Add(ctx, "any messages that were deleted from "+u.report.Account.Address+" before its removal can be recovered after the import")
		return nil
	}
	a := mailOf(u.report.Account)
	run := func(ctx context.Context) error {
		err := u.client.EachRetained(ctx, a, u.filter, func(list []storage.Retained) error { return u.recover(ctx, list) })
		if err != nil {
			return err
		}
		return u.recoverObjects(ctx)
	}
	if u.report.DryRun {
		return run(ctx)
	}
	return u.client.Exclusive(ctx, a, run)
}

// recover recovers entries within their own account. An entry that the shard rejects stays retained.
func (u *undeletion) recover(ctx context.Context, list []storage.Retained) error {
	if u.toInbox {
		list = slices.DeleteFunc(list, func(e storage.Retained) bool { return e.IsFolder() })
	}
	if u.report.DryRun {
		for i := range list {
			u.count(&list[i])
		}
		return nil
	}
	a := u.report.Account
	for len(list) > 0 {
		res, err := applyOne(ctx, u.client, a.Shard, storage.Undelete{
			Account: a.ID, IDs: storage.RetainedIDs(list), Time: time.Now(), KeepIdentical: u.keepIdentical, ToInbox: u.toInbox,
		})
		if res == nil {
			return err
		}
		if err != nil {
			u.fail(list[0].Folder, err)
			list = list[1:]
			continue
		}
		for i, p := range res.Placed {
			switch e := &list[i]; {
			case p.Mailbox != 0 && !p.Repeat, p.Mailbox == 0 && e.IsFolder(): // a folder comes back with its first message
				u.count(e)
			case p.Repeat:
				u.report.Skipped++
			}
		}
		list = list[len(res.Placed):]
	}
	return nil
}

// overQuota reports whether an account is over its quota, or would be after a dry run.
func (u *undeletion) overQuota(ctx context.Context, a admin.Account) (bool, error) {
	if a.Quota <= 0 {
		return false, nil
	}
	used, err := copier.Usage(ctx, u.client, mailOf(a))
	if u.report.DryRun {
		used += u.report.Bytes
	}
	return used > a.Quota, err
}
