package api

import (
	"context"
	"net/http"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addBackups() {
	handle(s, route{pattern: "GET /backups", id: "list_backups", summary: "List backups, newest first", needs: admin.BackupRuns}, s.listBackups)
	handle(s, route{pattern: "POST /backups", id: "start_backup", summary: "Back up now, in the background", needs: admin.BackupStart, status: http.StatusAccepted}, s.startBackup)
	handle(s, route{pattern: "GET /backups/schedule", id: "get_backup_schedule", summary: "Show the backup schedule and its latest results", needs: admin.BackupShow}, s.getSchedule)
	handle(s, route{pattern: "PATCH /backups/schedule", id: "update_backup_schedule", summary: "Change, pause or resume the backup schedule", needs: admin.BackupSet}, s.updateSchedule)
	handle(s, route{pattern: "POST /backups/{id}/restore", id: "restore_mail", summary: "Add to an account the mail that it had in a backup and no longer has", needs: admin.BackupRestore, long: true}, s.restoreMail)
}

type backup struct {
	ID           string    `json:"id"`
	StartedAt    time.Time `json:"started_at"`
	Accounts     int64     `json:"accounts"`
	Messages     int64     `json:"messages"`
	Bytes        int64     `json:"bytes" doc:"The total size of the messages."`
	WrittenBytes int64     `json:"written_bytes" doc:"What the backup added to the repository."`
	Corrupt      bool      `json:"corrupt"`
	TooNew       bool      `json:"too_new,omitempty" doc:"Only a newer version of Covey can read the backup."`
}

func backupOf(r admin.BackupRun) backup {
	return backup{ID: r.ID, StartedAt: r.Started, Accounts: r.Accounts, Messages: r.Messages, Bytes: r.Bytes, WrittenBytes: r.Written, Corrupt: r.Corrupt, TooNew: r.TooNew}
}

func (s *Server) listBackups(ctx context.Context, in *Paging) (*response[page[backup]], error) {
	list, err := call(ctx, s, ops.BackupRuns, admin.Empty{})
	if err != nil {
		return nil, err
	}
	return pageOf(convert(list, backupOf), *in, func(b backup) string { return newestFirst(b.StartedAt) + b.ID })
}

type backupSchedule struct {
	State           string         `json:"state" enum:"off,on,paused"`
	Destination     string         `json:"destination,omitempty"`
	IntervalSeconds int64          `json:"interval_seconds,omitempty"`
	OffsetSeconds   int64          `json:"offset_seconds" doc:"The time after midnight UTC to which backups are aligned."`
	Keep            string         `json:"keep,omitempty" doc:"The retention rules."`
	NextAt          time.Time      `json:"next_at,omitzero"`
	RunningOn       string         `json:"running_on,omitempty" doc:"The host name of the node that is making a backup."`
	RequestedAt     time.Time      `json:"requested_at,omitzero" doc:"When a backup was requested that has not completed yet."`
	Missed          int64          `json:"missed" doc:"Scheduled backups that were missed since the last one that completed."`
	LastSuccess     *backupOutcome `json:"last_success,omitempty"`
	LastFailure     *backupOutcome `json:"last_failure,omitempty"`
	VerifiedAt      time.Time      `json:"verified_at,omitzero" doc:"When the repository was last verified, in whole or in part."`
	DamagedFiles    int            `json:"damaged_files" doc:"The corrupt or missing files that this verification found."`
	Problems        []string       `json:"problems"`
}

type backupOutcome struct {
	ID         string    `json:"id,omitempty"`
	Hostname   string    `json:"hostname"`
	StartedAt  time.Time `json:"started_at"`
	FinishedAt time.Time `json:"finished_at"`
	Messages   int64     `json:"messages"`
	Error      string    `json:"error,omitempty"`
}

func outcomeOf(o *admin.BackupOutcome) *backupOutcome {
	if o == nil {
		return nil
	}
	return &backupOutcome{ID: o.Run, Hostname: o.Node, StartedAt: o.Started, FinishedAt: o.Finished, Messages: o.Messages, Error: o.Error}
}

func scheduleOf(b admin.BackupStatus) backupSchedule {
	setting, verified := valueOf(b.Setting), valueOf(b.Verification)
	return backupSchedule{
		VerifiedAt: verified.Finished, DamagedFiles: verified.Damaged, RequestedAt: valueOf(b.Requested),
		State: b.State, Destination: setting.Destination, IntervalSeconds: setting.Every, OffsetSeconds: setting.At, Keep: setting.Keep, NextAt: valueOf(b.Next),
		RunningOn: b.RunningOn, Missed: b.Missed, LastSuccess: outcomeOf(b.LastGood), LastFailure: outcomeOf(b.LastFailure), Problems: orEmpty(b.Problems),
	}
}

func (s *Server) getSchedule(ctx context.Context, _ *noInput) (*response[backupSchedule], error) {
	b, err := call(ctx, s, ops.BackupShow, admin.Empty{})
	return respond(scheduleOf(b), err)
}

func (s *Server) startBackup(ctx context.Context, _ *noInput) (*response[backupSchedule], error) {
	b, err := call(ctx, s, ops.BackupStart, admin.Empty{})
	return respond(scheduleOf(b), err)
}

// A scheduleChange has no destination or key, so that a token cannot send the cluster's mail
// somewhere else.
type scheduleChange struct {
	State           string  `json:"state,omitempty" enum:"on,paused"`
	IntervalSeconds *int64  `json:"interval_seconds,omitempty" minimum:"1"`
	OffsetSeconds   *int64  `json:"offset_seconds,omitempty" minimum:"0" maximum:"86399"`
	Keep            *string `json:"keep,omitempty" maxLength:"200"`
}

func (s *Server) updateSchedule(ctx context.Context, in *struct{ Body scheduleChange }) (*response[backupSchedule], error) {
	c := in.Body
	b, err := call(ctx, s, ops.BackupSet, admin.BackupRequest{State: c.State, Every: c.IntervalSeconds, At: c.OffsetSeconds, Keep: c.Keep})
	return respond(scheduleOf(b), err)
}

type restoreRequest struct {
	Address string `json:"address"`
	Folder  string `json:"folder,omitempty" doc:"Only this folder and its subfolders."`
	DryRun  bool   `json:"dry_run,omitempty"`
}

type restoreInput struct {
	ID   string `path:"id" maxLength:"100"`
	Body restoreRequest
}

type restoreResult struct {
	Messages int64 `json:"messages" doc:"Restored, or to be restored in a dry run."`
	Bytes    int64 `json:"bytes"`
	Skipped  int64 `json:"skipped" doc:"Messages that the account already had."`
	Failed   int64 `json:"failed"`
	Outbound int   `json:"outbound" doc:"Outbound messages that were queued again. They are held, because they may have been sent since the backup."`
	Complete bool  `json:"complete"`

	Objects          int64 `json:"objects,omitempty" doc:"Restored calendars, address books, events, tasks and contacts."`
	DifferentObjects int64 `json:"different_objects,omitempty" doc:"Those that have changed since the backup, and were left as they are."`
}

func (s *Server) restoreMail(ctx context.Context, in *restoreInput) (*response[restoreResult], error) {
	b := in.Body
	r, err := call(ctx, s, ops.BackupRestore, admin.BackupRestoreRequest{Address: b.Address, Run: in.ID, Folder: b.Folder, DryRun: b.DryRun})
	return respond(restoreResult{
		Messages: r.Restored, Bytes: r.Bytes, Skipped: r.Present, Failed: r.Failed, Outbound: r.Outbound, Complete: r.Complete,
		Objects: r.Objects, DifferentObjects: r.DifferentObjects,
	}, err)
}
