package api

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addUndelete() {
	handle(s, route{pattern: "GET /removed-accounts", id: "list_removed_accounts", summary: "List removed accounts that can be recovered, oldest removal first", needs: admin.UserRemoved}, s.listRemoved)
	handle(s, route{pattern: "GET /accounts/{address}/deleted", id: "list_deleted", summary: "List deleted messages and folders that can be recovered, oldest deletion first", needs: admin.DeletedList}, s.listDeleted)
	handle(s, route{pattern: "POST /accounts/{address}/undelete", id: "undelete", summary: "Recover deleted mail or a removed account", needs: admin.Undelete, long: true}, s.undelete)
}

type removedAccount struct {
	Address   string    `json:"address"`
	ID        uint64    `json:"id"`
	RemovedAt time.Time `json:"removed_at"`
	KeptUntil time.Time `json:"kept_until"`
}

type listRemovedInput struct {
	Prefix string `query:"prefix" maxLength:"400" doc:"The start of the local part, optionally followed by @ and a whole domain."`
	Paging
}

func (s *Server) listRemoved(ctx context.Context, in *listRemovedInput) (*response[page[removedAccount]], error) {
	pos, err := in.position()
	if err != nil {
		return nil, err
	}
	result := page[removedAccount]{Items: []removedAccount{}}
	for {
		list, err := call(ctx, s, ops.UserRemoved, admin.RemovedPage{Prefix: in.Prefix, After: admin.Account{ID: covey.AccountID(pos.ID), Removed: pos.Time}})
		if err != nil || len(list) == 0 {
			return respond(result, err)
		}
		for _, a := range list {
			if len(result.Items) == in.Limit {
				result.NextCursor = pos.cursor()
				return respond(result, nil)
			}
			result.Items = append(result.Items, removedAccount{Address: a.Address, ID: uint64(a.ID), RemovedAt: a.Removed, KeptUntil: a.KeptUntil})
			pos = position{ID: uint64(a.ID), Time: a.Removed}
		}
	}
}

type deletedItem struct {
	Kind       string    `json:"kind" enum:"message,folder,calendar,event,task,journal entry,address book,contact,contact group"`
	Folder     string    `json:"folder" doc:"Where it would be recovered to. Empty unless it is mail."`
	DeletedAt  time.Time `json:"deleted_at"`
	ReceivedAt time.Time `json:"received_at,omitzero"`
	Bytes      int64     `json:"bytes"`
}

type listDeletedInput struct {
	Address string    `path:"address" doc:"An address, or id: and an account's ID."`
	Since   time.Time `query:"since" doc:"Deleted at or after this time."`
	Folder  string    `query:"folder" doc:"Only this folder and its subfolders."`
	Paging
}

func (s *Server) listDeleted(ctx context.Context, in *listDeletedInput) (*response[page[deletedItem]], error) {
	pos, err := in.position()
	if err != nil {
		return nil, err
	}
	result := page[deletedItem]{Items: []deletedItem{}}
	for start := time.Now(); time.Since(start) < scanTimeout; {
		part, err := call(ctx, s, ops.DeletedList, admin.DeletedRequest{Name: in.Address, Since: in.Since, Folder: in.Folder, After: pos.ID})
		if err != nil {
			return nil, err
		}
		for _, d := range part.Items {
			if len(result.Items) == in.Limit {
				result.NextCursor = pos.cursor()
				return respond(result, nil)
			}
			result.Items = append(result.Items, deletedItem{Kind: d.Kind, Folder: d.Folder, DeletedAt: d.Deleted, ReceivedAt: d.Received, Bytes: d.Bytes})
			pos.ID = d.ID
		}
		if pos.ID = part.Next; pos.ID == 0 {
			return respond(result, nil)
		}
	}
	result.NextCursor = pos.cursor()
	return respond(result, nil)
}

type undeleteRequest struct {
	Since   time.Time `json:"since,omitzero" doc:"Only what was deleted at or after this time."`
	Folder  string    `json:"folder,omitempty" doc:"Only this folder and its subfolders."`
	Into    string    `json:"into,omitempty" doc:"Copy the mail to this account instead."`
	ToInbox bool      `json:"to_inbox,omitempty" doc:"Put the messages in the Inbox instead of the folders that they were deleted from. Not together with into."`
	DryRun  bool      `json:"dry_run,omitempty"`
	Confirm bool      `json:"confirm,omitempty" doc:"Bring back an account from before its domain was added, which may be a former customer's. Required if the domain has a plan."`

	Notify     bool `json:"notify,omitempty" doc:"Also notify the participants of recovered upcoming meetings. Not together with into."`
	NotifyOnly bool `json:"notify_only,omitempty" doc:"Like notify, but recover nothing more."`
}

type undeleteInput struct {
	Address string `path:"address" doc:"An address, or id: and an account's ID."`
	Body    *undeleteRequest
}

type undeleteResult struct {
	Address          string `json:"address" doc:"Whose mail it is."`
	Into             string `json:"into,omitempty"`
	AccountRecovered bool   `json:"account_recovered"`
	DryRun           bool   `json:"dry_run"`
	Messages         int64  `json:"messages"`
	Folders          int64  `json:"folders"`
	Bytes            int64  `json:"bytes"`
	Objects          int64  `json:"objects,omitempty" doc:"Calendars, address books, events, tasks and contacts. None with folder, into or to_inbox."`
	Skipped          int64  `json:"skipped" doc:"Messages that were already there."`
	Failed           int64  `json:"failed"`
	OverQuota        bool   `json:"over_quota" doc:"The account is now over its quota."`

	Meetings     []string `json:"meetings,omitempty" doc:"Up to 100 upcoming meetings, from this or an earlier recovery, whose participants had not been notified."`
	MeetingCount int64    `json:"meeting_count,omitempty"`
	Notified     bool     `json:"notified,omitempty" doc:"The messages to those participants are now queued."`
}

func (s *Server) undelete(ctx context.Context, in *undeleteInput) (*response[undeleteResult], error) {
	b := valueOf(in.Body)
	u, err := call(ctx, s, ops.Undelete, admin.UndeleteRequest{
		DeletedRequest: admin.DeletedRequest{Name: in.Address, Since: b.Since, Folder: b.Folder}, Into: b.Into, ToInbox: b.ToInbox, DryRun: b.DryRun,
		Notify: b.Notify, NotifyOnly: b.NotifyOnly, Confirm: b.Confirm,
	})
	return respond(undeleteResult{
		Address: u.Account.Address, Into: valueOf(u.Into).Address, AccountRecovered: u.Revived, DryRun: u.DryRun,
		Messages: u.Messages, Folders: u.Folders, Objects: u.Objects, Bytes: u.Bytes, Skipped: u.Skipped, Failed: u.Failed, OverQuota: u.OverQuota,
		Meetings: u.Meetings, MeetingCount: u.MeetingCount, Notified: u.Notified,
	}, err)
}
