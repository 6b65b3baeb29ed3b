package rejoin

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/transfer"
)

// saveFile writes a queued message without an owner to a file, and lists that in the report.
func (s *shardMerge) saveFile(ctx context.Context, u *admin.UnownedAccount, prefix []byte, body covey.BodyID) error {
	path := filepath.Join(s.old.Dir, "unmerged", fmt.Sprintf("%d-%d-%d.eml", u.ID, s.id, body))
	saved, err := s.writeFile(ctx, path, prefix, body)
	if saved && !slices.Contains(u.Files, path) {
		u.Files = append(u.Files, path)
	}
	return err
}

// savedMail collects the messages of one kind that are written to files, by directory.
type savedMail struct {
	name  string
	list  *[]admin.SavedMail
	index map[string]int // in list
}

// setAside writes a message of an account to a file, and counts it. Account 0 stands for outbound mail.
func (s *shardMerge) setAside(ctx context.Context, to savedMail, id covey.AccountID, prefix []byte, body covey.BodyID) error {
	dir := filepath.Join(s.old.Dir, "unmerged", to.name, fmt.Sprint(uint64(id)))
	if _, listed := to.index[dir]; !listed {
		was, err := findOwner(ctx, s.old.Directory, id)
		if err != nil {
			return err
		}
		to.index[dir] = len(*to.list)
		*to.list = append(*to.list, admin.SavedMail{Address: was.Address, Dir: dir})
	}
	(*to.list)[to.index[dir]].Messages++
	_, err := s.writeFile(ctx, filepath.Join(dir, fmt.Sprintf("%d-%d.eml", s.id, body)), prefix, body)
	return err
}

func (s *shardMerge) writeFile(ctx context.Context, path string, prefix []byte, body covey.BodyID) (saved bool, err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return false, err
	}
	err = s.read(ctx, body, func(r io.Reader) error {
		content, err := io.ReadAll(r)
		if err != nil {
			s.problem("message for %s: %v", path, err)
			return ctx.Err()
		}
		saved = true
		return durable.WriteFile(s.old.FS, path, slices.Concat(prefix, content), 0o600)
	})
	return saved, err
}

// noteChanges reports what an account's owner did only on the old node, other than storing mail.
func (s *shardMerge) noteChanges(ctx context.Context, id covey.AccountID) error {
	was, err := findOwner(ctx, s.old.Directory, id)
	if err != nil || was.ID == 0 {
		return err
	}
	account, parted := transfer.Account{ID: id, Shard: s.id}, s.fork(s.id).High
	err = s.old.Mail.Records(ctx, account, func(r storage.Record) error {
		if r.Version > parted && r.Key != fixedtext.QuotaWarningKey {
			s.noteChange(was.Address, recordSubject(r.Kind))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.old.Mail.EachRetained(ctx, account, storage.RetainedFilter{}, func(list []storage.Retained) error {
		for _, e := range list {
			if e.IsFolder() || e.Index <= parted {
				continue
			}
			age, err := s.ageOf(id, e.Message.Body)
			if err != nil {
				return err
			}
			if age == beforeFork {
				s.noteChange(was.Address, "deletion of older messages")
			} else if err := s.setAside(ctx, s.deleted, id, e.Message.Prefix, e.Message.Body); err != nil {
				return err
			}
		}
		return nil
	})
}

func (m *merge) noteChange(address, subject string) {
	const maxChanges = 1000
	change := admin.UnmergedChange{Address: address, Subject: subject}
	if subject == "" || len(m.report.Changes) > maxChanges || slices.Contains(m.report.Changes, change) {
		return
	}
	if len(m.report.Changes) == maxChanges {
		change = admin.UnmergedChange{Subject: "more than this report can list"}
	}
	m.report.Changes = append(m.report.Changes, change)
}

// recordSubject names the records that a user would miss, and returns "" for the others.
func recordSubject(kind storage.RecordKind) string {
	switch kind {
	case storage.PersonRecord:
		return "contacts"
	case storage.FilterRecord, storage.ScriptRecord:
		return "filters"
	case storage.PreferencesRecord, storage.UserListRecord, storage.OperatorListRecord:
		return "settings"
	}
	return ""
}

// directoryChanges reports the directory's commands after the fork. It implements only what
// replica.ApplyLog calls.
type directoryChanges struct {
	replica.StateMachine
	*merge
}

func (m *merge) noteDirectoryChanges(ctx context.Context) {
	// The output asks for such changes to be repeated in any case, so an unreadable log is no problem.
	_ = replica.ApplyLog(ctx, m.old.Log, covey.DirectoryShard, directoryChanges{merge: m})
}

func (d directoryChanges) Applied() uint64 {
	log := d.old.Log.Group(covey.DirectoryShard)
	first, _ := log.FirstIndex() // neither fails
	last, _ := log.LastIndex()
	return min(last, max(first-1, d.fork(covey.DirectoryShard).High))
}

func (d directoryChanges) Apply(commands []seglog.Command) []any {
	for _, c := range commands {
		if cmd, err := directory.Decode(c.Data); err == nil {
			d.noteChange("", commandSubject(cmd))
		}
	}
	return make([]any, len(commands))
}

// commandSubject names the commands that an operator would miss, and returns "" for the others.
func commandSubject(cmd directory.Command) string {
	switch cmd := cmd.(type) {
	case directory.Audited:
		return commandSubject(cmd.Command)
	case directory.SetPassword:
		if cmd.Was == "" { // otherwise a login may just have upgraded the hash
			return "passwords"
		}
	case directory.SetAlias, directory.EditAlias, directory.RemoveAlias:
		return "aliases"
	case directory.AddDomain, directory.AddDomainWithOptions, directory.RemoveDomain:
		return "domains"
	case directory.SetAccount, directory.SetAccountAt, directory.RenameAccount, directory.RemoveAccount, directory.RetainAccount, directory.PurgeAccount:
		return "accounts"
	case directory.SetRole, directory.SetShare, directory.RemoveShare, directory.RemoveToken:
		return "access rights"
	case directory.SetMailRule, directory.RemoveMailRule:
		return "mail rules"
	case directory.SetSettings:
		return "settings"
	}
	return ""
}
