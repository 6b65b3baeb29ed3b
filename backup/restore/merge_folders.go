package restore

import (
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// uidOrigin starts the Origin of a message that is restored by its UID. That distinguishes the message
// from an identical one in the same folder, which may be requested next.
const uidOrigin = "restored-uid:"

func (m *merge) mergeFolders(ctx context.Context) error {
	boxes, err := m.mailboxes(ctx)
	if err != nil {
		return err
	}
	validities := make([]uint32, len(m.folders))
	if len(boxes) == 0 { // the shard remembers no earlier UIDVALIDITY of an account that was purged and created again
		validities = newValidities(m.saved.Folders, time.Now())
	}
	var source []copier.Folder
	for i, f := range m.folders {
		reported := f.selected && (!m.filter.selectsMessages() || len(f.uids)+f.unreadable > 0)
		if reported {
			m.count(f.Name, Counts{Failed: int64(f.unreadable)}, f.damage)
		}
		if reported || f.Messages > 0 {
			source = append(source, copier.Folder{
				Name: f.Name, Messages: m.lister(f), KeepEmpty: reported && f.Messages == 0, Use: f.Use, Subscribed: f.Subscribed, UIDValidity: validities[i],
			})
		}
	}
	return m.copy(ctx, source, copier.Options{Candidate: m.noteIdentity})
}

func (m *merge) mailboxes(ctx context.Context) ([]storage.Mailbox, error) {
	if m.To.ID == 0 {
		return nil, nil
	}
	return copier.Mailboxes(ctx, m.Mail, m.To)
}

// noteIdentity reads the UIDL and the origin of one of the account's messages.
func (m *merge) noteIdentity(msg *storage.Message, c *inventory.Copy) bool {
	if c.Folder == storage.Inbox && c.Deleted.Entry == 0 {
		m.uidls = append(m.uidls, xxhash.Sum64String(msg.UIDL))
	}
	if digits, ok := strings.CutPrefix(msg.Origin, uidOrigin); ok {
		uid, _ := strconv.ParseUint(digits, 10, 32) // no message has UID 0
		c.UID = covey.UID(uid)
	}
	return true
}

func (m *merge) lister(f selectedFolder) copier.Lister {
	return func(ctx context.Context, fn func(*copier.Message) error) error {
		keepUIDLs := m.SameOwner && f.Name == storage.Inbox
		if keepUIDLs {
			slices.Sort(m.uidls)
		}
		return m.src.Messages(ctx, f.Folder, func(saved *backup.Message, damage error) error {
			if damage != nil { // counted by Select
				return nil
			}
			msg := m.message(ctx, saved, uint64(saved.UID))
			if _, selected := slices.BinarySearch(f.uids, saved.UID); !selected {
				msg.Role = copier.Excluded
			}
			if _, taken := slices.BinarySearch(m.uidls, xxhash.Sum64String(saved.UIDL)); keepUIDLs && !taken {
				msg.UIDL = saved.UIDL
			}
			if m.filter.UID != 0 {
				msg.Origin = uidOrigin + strconv.FormatUint(msg.Key, 10)
			}
			return fn(msg)
		})
	}
}

func (m *merge) message(ctx context.Context, saved *backup.Message, key uint64) *copier.Message {
	return &copier.Message{
		NewMessage: transfer.NewMessage{Flags: saved.Flags, Date: saved.Date, Prefix: saved.Prefix},
		Key:        key, BodySize: saved.Body.Size, Body: func() io.Reader { return m.src.OpenBody(ctx, saved.Body) },
	}
}

// copy runs the copier, and adds its outcomes to the report.
func (m *merge) copy(ctx context.Context, source []copier.Folder, o copier.Options) error {
	var compared int64
	o.DryRun = m.DryRun
	o.Report = m.noteOutcome
	o.Progress = func() error {
		compared++
		m.notify(backup.Progress{Phase: "comparing", Messages: compared})
		return ctx.Err()
	}
	o.Created = func(f *copier.Folder, rejected error) error {
		r := m.count(f.Name, Counts{}, rejected)
		r.Created = rejected == nil
		return nil
	}
	return copier.Copy(ctx, m.Mail, source, m.To, o)
}

func (m *merge) noteOutcome(f *copier.Folder, msg *copier.Message, o copier.Outcome) error {
	switch o.State {
	case copier.Stored:
		m.count(f.Name, Counts{Restored: 1, Bytes: msg.Size()}, nil)
	case copier.Failed:
		m.count(f.Name, Counts{Failed: 1}, o.Err)
	case copier.Present:
		r := m.count(f.Name, Counts{Present: 1}, nil)
		if o.Folder != f.Name {
			if r.MovedTo == nil {
				r.MovedTo = map[string]int64{}
			}
			r.MovedTo[o.Folder]++
		}
	}
	m.notify(backup.Progress{Phase: "restoring", Messages: m.report.Restored, Bytes: m.report.Bytes})
	return nil
}

// count adds to the totals and to a folder's report, which it returns.
func (m *merge) count(folder string, d Counts, err error) *FolderReport {
	if _, listed := m.reports[folder]; !listed {
		m.reports[folder] = len(m.report.Folders)
		m.report.Folders = append(m.report.Folders, FolderReport{Name: folder})
	}
	r := &m.report.Folders[m.reports[folder]]
	for _, c := range []*Counts{&r.Counts, &m.report.Counts} {
		c.Restored += d.Restored
		c.Present += d.Present
		c.Failed += d.Failed
		c.Bytes += d.Bytes
	}
	if err != nil && r.Error == "" {
		r.Error = err.Error()
	}
	return r
}

func (m *merge) notify(p backup.Progress) {
	if m.Progress != nil {
		m.Progress(p)
	}
}
