package webmail

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A folder is an entry in the sidebar.
type folder struct {
	Name   string // full path
	Label  string // last path component, or the label of a special folder
	path   string // Name as it is displayed
	Icon   string
	URL    string
	Depth  int    // indentation level, at most 4
	Count  uint32 // unread messages; for Drafts, all messages
	Here   bool   // the current folder
	NoMail bool   // not selectable; it only contains subfolders
}

// specialFolders lists the Inbox and the special-use folders in display order.
var specialFolders = []struct {
	use   storage.SpecialUse
	name  string // default folder name
	label i18n.Text
	icon  string
}{
	{storage.NoUse, storage.Inbox, i18n.Text("folder::Inbox"), "inbox"},
	{storage.Drafts, "Drafts", i18n.Text("folder::Drafts"), "draft"},
	{storage.Sent, "Sent", i18n.Text("folder::Sent"), "sent"},
	{storage.Archive, "Archive", i18n.Text("folder::Archive"), "archive"},
	{storage.Junk, "Junk", i18n.Text("folder::Spam"), "spam"},
	{storage.Trash, "Trash", i18n.Text("folder::Trash"), "trash"},
}

// specialIndex returns the index of f in specialFolders, or len(specialFolders) for an ordinary
// folder.
func specialIndex(f *mailbox.Folder) int {
	for i, p := range specialFolders {
		if f.Name == p.name || f.Use != storage.NoUse && f.Use == p.use {
			return i
		}
	}
	return len(specialFolders)
}

// mailboxes returns all folders of the account. The result is cached for the request and must not
// be modified. Reset folderCache after changing folders or their counts.
func (v *request) mailboxes() ([]mailbox.Folder, error) {
	if v.folderCache == nil {
		list, err := v.mail.List(v.r.Context())
		if err != nil {
			return nil, err
		}
		v.folderCache = list
	}
	return v.folderCache, nil
}

// sidebar returns the sidebar entries. The here parameter names the current folder, if any.
func (v *request) sidebar(here string) ([]folder, error) {
	all, err := v.mailboxes()
	if err != nil {
		return nil, err
	}
	return sidebarFolders(v.lang, all, here), nil
}

// A rankedFolder is a folder with precomputed sort keys, since an account may have thousands.
type rankedFolder struct {
	*mailbox.Folder
	rank int    // specialIndex of the folder or of its top-level ancestor
	key  string // see sortKey
}

// rankFolders returns the existing folders in display order.
func rankFolders(all []mailbox.Folder) []rankedFolder {
	ranks := make(map[string]int) // special folders by name
	for i := range all {
		if p := specialIndex(&all[i]); p < len(specialFolders) && all[i].Exists {
			ranks[all[i].Name] = p
		}
	}
	ranks[mailbox.SnoozeFolder] = 0 // follows the Inbox, but can be renamed and deleted like any other folder
	list := make([]rankedFolder, 0, len(all))
	for i := range all {
		f := &all[i]
		if !f.Exists {
			continue
		}
		p, ok := ranks[f.Name]
		if !ok { // subfolders sort with their top-level ancestor
			top, _, _ := strings.Cut(f.Name, "/")
			if p, ok = ranks[top]; !ok {
				p = len(specialFolders)
			}
		}
		list = append(list, rankedFolder{f, p, sortKey(f.Name)})
	}
	slices.SortFunc(list, func(a, b rankedFolder) int {
		if a.rank != b.rank {
			return a.rank - b.rank
		}
		return cmp.Compare(a.key, b.key)
	})
	return list
}

// sidebarFolders returns the sidebar entries for all folders, in display order.
func sidebarFolders(lang *i18n.Language, all []mailbox.Folder, here string) []folder {
	order := rankFolders(all)
	list := make([]folder, len(order))
	taken := make(map[string]bool) // labels that are also the names of folders, as after an import
	for _, p := range specialFolders {
		label := lang.T(p.label)
		taken[label] = lang != nil && label != p.name && hasFolder(all, label)
	}
	for i, f := range order {
		entry := folder{
			Name: f.Name, Label: f.Name[strings.LastIndexByte(f.Name, '/')+1:], Icon: "folder", URL: "/?folder=" + url.QueryEscape(f.Name),
			Depth: min(strings.Count(f.Name, "/"), 4), Count: f.Unseen, Here: f.Name == here, NoMail: f.NoSelect,
		}
		entry.path = labelOf(lang, f.Name)
		if top, _, _ := strings.Cut(entry.path, "/"); taken[top] {
			entry.path = f.Name
		}
		if p := specialIndex(f.Folder); p < len(specialFolders) {
			entry.Icon, entry.Depth = specialFolders[p].icon, 0
			if f.Name == specialFolders[p].name {
				entry.Label = lang.T(specialFolders[p].label)
				if taken[entry.Label] {
					entry.Label += " (" + f.Name + ")"
				}
			}
			switch specialFolders[p].use {
			case storage.Drafts:
				entry.Count = f.Messages
			case storage.Sent, storage.Trash:
				entry.Count = 0
			}
		} else if use := mailbox.LikelyUse(&f.Mailbox); use != storage.NoUse {
			entry.Icon = iconOf(use)
		} else if f.Name == mailbox.SnoozeFolder {
			entry.Icon = "clock"
			entry.Label = labelOf(lang, f.Name)
		}
		list[i] = entry
	}
	return list
}

func iconOf(use storage.SpecialUse) string {
	for _, p := range specialFolders {
		if p.use == use {
			return p.icon
		}
	}
	return "folder"
}

// sortKey returns a key that sorts folder names ignoring case and accents, with subfolders directly
// after their parent.
func sortKey(name string) string {
	var b strings.Builder
	for level := range strings.SplitSeq(name, "/") {
		b.WriteString(textclean.Fold(level) + "\x00" + level + "\x00")
	}
	return b.String()
}

// labelOf returns the display name of a folder.
func labelOf(lang *i18n.Language, name string) string {
	if top, rest, nested := strings.Cut(name, "/"); nested && lang != nil {
		return labelOf(lang, top) + "/" + rest
	}
	if name == mailbox.SnoozeFolder {
		return lang.T("folder::Snoozed")
	}
	for _, p := range specialFolders {
		if name == p.name {
			return lang.T(p.label)
		}
	}
	return name
}

func hasFolder(all []mailbox.Folder, name string) bool {
	return slices.ContainsFunc(all, func(f mailbox.Folder) bool { return f.Exists && f.Name == name })
}

// typedFolderName is like folderName, but understands the translated label of a special folder at the start
// of the path, unless another folder has that name.
func typedFolderName(v *request, typed string) (string, error) {
	name, err := folderName(typed)
	if err != nil || v.lang == nil {
		return name, err
	}
	all, err := v.mailboxes()
	top, _, _ := strings.Cut(name, "/")
	for _, p := range specialFolders {
		if top == v.lang.T(p.label) && hasFolder(all, p.name) && !hasFolder(all, top) {
			return p.name + name[len(top):], nil
		}
	}
	return name, err
}
