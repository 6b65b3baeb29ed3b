package restore

import (
	"context"
	"io"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A Filter selects a part of an account's mail. The zero value selects the whole account.
type Filter struct {
	Folder    string    // a folder and its subfolders
	MessageID string    // the value of a Message-ID field, with or without angle brackets
	UID       covey.UID // a message in Folder itself
}

func (f Filter) selectsMessages() bool { return f.MessageID != "" || f.UID != 0 }

// A Selection is a part of one account in a backup.
type Selection struct {
	account covey.AccountID // in the backup
	shard   covey.ShardID   // likewise
	src     *backup.Reader
	filter  Filter
	saved   *backup.Account
	folders []selectedFolder // one for each of saved.Folders
}

type selectedFolder struct {
	backup.Folder
	selected bool
	uids     []covey.UID // of the selected messages, sorted

	unreadable int   // messages that may match the filter, but are damaged
	damage     error // the first error among those
}

// maxHeader is how much of a message is searched for its Message-ID.
const maxHeader = 256 << 10

// Select finds the messages of an account that match the filter. It returns covey.NotFound if the
// filter names a folder or message that the backup does not have.
func Select(ctx context.Context, src *backup.Reader, from transfer.Account, filter Filter) (*Selection, error) {
	saved, err := src.Account(ctx, from)
	if err != nil {
		return nil, err
	}
	if filter.Folder != "" {
		if filter.Folder, err = storage.CleanName(filter.Folder); err != nil {
			return nil, err
		}
	}
	s := &Selection{account: from.ID, shard: from.Shard, src: src, filter: filter, saved: saved, folders: make([]selectedFolder, len(saved.Folders))}
	folders, messages := 0, 0
	for i, f := range saved.Folders {
		below := filter.UID == 0 && strings.HasPrefix(f.Name, filter.Folder+"/")
		s.folders[i] = selectedFolder{Folder: f, selected: f.ID != 0 && !f.NoSelect && (filter.Folder == "" || f.Name == filter.Folder || below)}
		if !s.folders[i].selected {
			continue
		}
		if err := s.selectMessages(ctx, &s.folders[i]); err != nil {
			return nil, err
		}
		folders, messages = folders+1, messages+len(s.folders[i].uids)+s.folders[i].unreadable
	}
	switch {
	case filter.Folder != "" && folders == 0:
		return nil, covey.Errorf(covey.NotFound, "the account has no folder %q in this backup run", filter.Folder)
	case filter.UID != 0 && messages == 0:
		return nil, covey.Errorf(covey.NotFound, "folder %q has no message with UID %d in this backup run", filter.Folder, filter.UID)
	case filter.MessageID != "" && messages == 0:
		return nil, covey.Errorf(covey.NotFound, "no message has the Message-ID <%s> in this backup run", bareID(filter.MessageID))
	}
	return s, nil
}

func (s *Selection) selectMessages(ctx context.Context, f *selectedFolder) error {
	var parser message.Parser
	return s.src.Messages(ctx, f.Folder, func(m *backup.Message, err error) error {
		matches := err == nil && (s.filter.UID == 0 || m.UID == s.filter.UID)
		if matches && s.filter.MessageID != "" {
			var summary *message.Summary
			summary, err = parser.Parse(io.LimitReader(s.src.OpenBody(ctx, m.Body), maxHeader))
			matches = err == nil && bareID(summary.Header.MessageID) == bareID(s.filter.MessageID)
		}
		switch {
		case isDamage(err):
			if f.unreadable++; f.damage == nil {
				f.damage = err
			}
		case err != nil:
			return err
		case matches:
			f.uids = append(f.uids, m.UID)
		}
		return ctx.Err()
	})
}

// bareID returns a Message-ID without its angle brackets and anything around them.
func bareID(field string) string {
	if _, rest, ok := strings.Cut(field, "<"); ok {
		field, _, _ = strings.Cut(rest, ">")
	}
	return strings.TrimSpace(field)
}
