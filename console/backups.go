package console

import (
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type backupsPage struct {
	admin.BackupStatus
	backupList
	Hidden    int     // older runs that are not listed
	Intervals []int64 // the choices for the schedule, in seconds
	Retention []retentionField
}

func (v *request) showBackups() (err error) {
	page := backupsPage{}
	if page.BackupStatus, err = call(v, ops.BackupShow, admin.Empty{}); err != nil {
		return err
	}
	if page.Setting != nil {
		const hour = int64(time.Hour / time.Second)
		page.Intervals = slices.Compact(slices.Sorted(slices.Values([]int64{hour / 4, hour, 6 * hour, 12 * hour, 24 * hour, page.Setting.Every})))
		keep, err := backup.ParseRetention(page.Setting.Keep)
		if err != nil {
			return err
		}
		page.Retention = retentionFields(keep)
		page.backupList = v.listBackups()
		page.Hidden = max(0, len(page.Runs)-pageSize)
		page.Runs = page.Runs[:len(page.Runs)-page.Hidden]
	}
	return v.show("backups", "Backups", page)
}

func (v *request) startBackup() error {
	if _, err := call(v, ops.BackupStart, admin.Empty{}); err != nil {
		return err
	}
	return v.done("/backups", "The backup was requested. It runs in the background.")
}

func (v *request) setBackupState() error {
	state, notice := v.field("state"), "Scheduled backups have resumed."
	switch {
	case state == admin.BackupPaused && !v.confirmed():
		return v.confirm(confirmation{Title: "Pause scheduled backups?", Button: "Pause backups", Cancel: "/backups", Effects: []string{
			"Mail that arrives from now on will not be in any backup until you resume.", "Existing backups are kept.",
		}})
	case state == admin.BackupPaused:
		notice = "Scheduled backups are paused."
	case state != admin.BackupOn:
		return errNoAction
	case !v.confirmed():
		if status, err := call(v, ops.BackupShow, admin.Empty{}); err != nil {
			return err
		} else if status.Inherited {
			return v.confirm(confirmation{Title: "Resume backups to the earlier cluster's repository?", Button: "Resume backups", Cancel: "/backups", Effects: []string{
				"This cluster was restored or recovered from another one. Resume only if it has replaced that cluster, and is not a test copy.",
			}})
		}
	}
	if _, err := call(v, ops.BackupSet, admin.BackupRequest{State: state}); err != nil {
		return err
	}
	return v.done("/backups", notice)
}

func (v *request) setBackupSchedule() error {
	status, err := call(v, ops.BackupShow, admin.Empty{})
	if err != nil {
		return err
	}
	every, err := strconv.ParseInt(v.field("every"), 10, 64)
	if err != nil || status.Setting == nil {
		return errNoAction
	}
	old, err := backup.ParseRetention(status.Setting.Keep)
	if err != nil {
		return err
	}
	keep, err := v.retention(old)
	if err != nil {
		return err
	}
	if (keep.All < old.All || keep.Daily < old.Daily || keep.Weekly < old.Weekly) && !v.confirmed() {
		return v.confirm(confirmation{Title: "Change how long backups are kept?", Button: "Change retention", Cancel: "/backups", Effects: []string{
			"Until now, Covey has kept " + old.Describe() + ".", "From now on, it will keep " + keep.Describe() + ".",
			"Existing backups that the new retention does not cover will be deleted permanently after a later run.",
		}})
	}
	var req admin.BackupRequest
	if shownForm(v.r.PostForm).edited("every") {
		req.Every = &every
	}
	if keep != old { // another spelling of the same retention would cancel a running backup
		req.Keep = new(keep.String())
	}
	if _, err := call(v, ops.BackupSet, req); err != nil {
		return err
	}
	return v.done("/backups", "The schedule was saved.")
}
