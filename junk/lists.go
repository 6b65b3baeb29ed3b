package junk

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/textedit"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A List is the list that an entry is on. The values are stored.
type List string

// An entry is on at most one of an owner's lists.
const (
	Allow    List = "allow"
	Block    List = "block"
	Unlisted List = ""
)

// An Owner says who maintains an account's lists. Neither can change the other's entries.
type Owner storage.RecordKind

// The owners.
const (
	User     = Owner(storage.UserListRecord)
	Operator = Owner(storage.OperatorListRecord)
)

// An Entry is an address or domain on a list.
type Entry struct {
	Sender string
	List   List
}

func parseEntries(list List, texts []string) ([]string, error) {
	if list != Allow && list != Block && list != Unlisted {
		return nil, covey.Errorf(covey.Invalid, "unknown list %.20q: expected allow or block", string(list))
	}
	entries := make([]string, len(texts))
	for i, text := range texts {
		var err error
		if entries[i], err = ParseEntry(text); err != nil {
			return nil, err
		}
	}
	slices.Sort(entries)
	return slices.Compact(entries), nil
}

// SetList puts addresses and domains on one of an account's lists, or removes them. It changes
// nothing if one is invalid. If the user allows or unlists an address, it also stops being marked as
// spam. The cluster must have reached directory.LevelInbound.
func SetList(ctx context.Context, a *mailbox.Account, owner Owner, list List, texts ...string) error {
	entries, err := parseEntries(list, texts)
	if err != nil {
		return err
	}
	var changes []storage.RecordChange
	for _, entry := range entries {
		change := storage.RecordChange{Op: storage.DropRecord, Kind: storage.RecordKind(owner), Key: entry}
		if list != Unlisted {
			change.Op, change.Value = storage.PutRecord, []byte(list)
		}
		if changes = append(changes, change); owner == User && list != Block {
			changes = append(changes, unmark(entry))
		}
	}
	for batch := range slices.Chunk(changes, maxChanges) {
		if err := a.PutRecords(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

// textLists names the directory text with the cluster-wide lists. Each line has a List, a space
// and an entry.
const textLists = "junk-lists"

// clusterLists is the parsed form of textLists. It is immutable.
type clusterLists struct {
	text    string
	entries map[string]List
}

func (s *Service) clusterLists() map[string]List {
	text := s.cfg.Directory.Text(textLists)
	c := s.cluster.Load()
	if c == nil || c.text != text {
		c = &clusterLists{text: text, entries: parseClusterLists(text)}
		s.cluster.Store(c)
	}
	return c.entries
}

func parseClusterLists(text string) map[string]List {
	entries := make(map[string]List)
	for line := range strings.Lines(text) {
		if list, entry, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " "); ok {
			entries[entry] = List(list)
		}
	}
	return entries
}

// ClusterEntries returns the cluster-wide lists, sorted by sender.
func (s *Service) ClusterEntries() []Entry { return sortedEntries(s.clusterLists()) }

func sortedEntries(entries map[string]List) (list []Entry) {
	for _, sender := range slices.Sorted(maps.Keys(entries)) {
		list = append(list, Entry{sender, entries[sender]})
	}
	return list
}

// SetClusterList puts addresses and domains on a cluster-wide list, or removes them.
func (s *Service) SetClusterList(ctx context.Context, list List, texts ...string) error {
	changed, err := parseEntries(list, texts)
	if err = errors.Join(err, s.CheckLevel()); err != nil {
		return err
	}
	s.editing.Lock()
	defer s.editing.Unlock()
	if err := s.cfg.SyncDirectory(ctx); err != nil {
		return err
	}
	return textedit.Update(ctx, s.cfg.Directory, textLists, func(old string) (string, error) {
		return editClusterLists(old, list, changed)
	})
}

// editClusterLists returns the text of the cluster-wide lists with the changed entries on list.
func editClusterLists(old string, list List, changed []string) (string, error) {
	entries := parseClusterLists(old)
	for _, entry := range changed {
		if entries[entry] = list; list == Unlisted {
			delete(entries, entry)
		}
	}
	var text strings.Builder
	for _, e := range sortedEntries(entries) {
		text.WriteString(string(e.List) + " " + e.Sender + "\n")
	}
	if text.Len() > directory.MaxText {
		return "", covey.Errorf(covey.Limit, "the cluster-wide lists would take %d bytes, and the limit is %d; list domains instead of addresses, or use a DNS blocklist",
			text.Len(), directory.MaxText)
	}
	return text.String(), nil
}

// Blocked returns the entry of a block list, if any, that overrides allowing an address or domain.
// The operator's entries come first, because the user cannot remove them.
func (s *Service) Blocked(ctx context.Context, a *mailbox.Account, text string) (entry string, owner Owner, err error) {
	sender, err := ParseEntry(text)
	if err != nil {
		return "", 0, err
	}
	settings, err := s.Settings(ctx, a)
	if err != nil {
		return "", 0, err
	}
	address, err := covey.ParseAddress(sender)
	if err != nil {
		address = covey.Address{Domain: sender}
	}
	entries, cluster := entriesFor(address), s.clusterLists()
	for _, e := range entries {
		if cluster[e] == Block || slices.Contains(settings.Operator, Entry{e, Block}) {
			return e, Operator, nil
		}
	}
	for _, e := range entries {
		if slices.Contains(settings.User, Entry{e, Block}) {
			return e, User, nil
		}
	}
	return "", 0, nil
}

// Forget removes a sender, exactly as Settings shows it, from the user's lists and from the senders
// that are marked as spam. A marked address comes from a message, so ParseEntry may not accept it.
func Forget(ctx context.Context, a *mailbox.Account, sender string) error {
	return a.PutRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: storage.UserListRecord, Key: sender}, unmark(sender))
}
