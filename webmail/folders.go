package webmail

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A folder is one line of the list beside each page.
type folder struct {
	Name   string // in full
	Label  string // the last part of it
	Icon   string
	URL    string
	Depth  int    // levels above it, at most 4 are shown
	Count  uint32 // of unread messages, in Drafts of all
	Here   bool   // it is the one that is shown
	NoMail bool   // it only has others below it
}

// specialFolders are the folders that have a use, in the order in which they are shown.
var specialFolders = []struct {
	use   storage.SpecialUse
	name  string // of the default folder
	label string
	icon  string
}{
	{storage.NoUse, storage.Inbox, "Inbox", "inbox"},
	{storage.Drafts, "Drafts", "Drafts", "draft"},
	{storage.Sent, "Sent", "Sent", "sent"},
	{storage.Archive, "Archive", "Archive", "archive"},
	{storage.Junk, "Junk", "Spam", "spam"},
	{storage.Trash, "Trash", "Trash", "trash"},
}

// specialIndex returns the index in places of a folder, and how many there are for one without a
// use.
func specialIndex(f *mailbox.Folder) int {
	for i, p := range specialFolders {
		if f.Name == p.name || f.Use != storage.NoUse && f.Use == p.use {
			return i
		}
	}
	return len(specialFolders)
}

// mailboxes returns all folders of the account. They are asked for once: after a change, known is nil again.
// The slice is not to be changed.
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

// sidebar returns the list beside a page. here is the name of the folder that is shown; it
// may be empty.
func (v *request) sidebar(here string) ([]folder, error) {
	all, err := v.mailboxes()
	if err != nil {
		return nil, err
	}
	return sidebarFolders(all, here), nil
}

// A rankedFolder is a folder with its place in a list. Each is found out once: an account may have
// thousands.
type rankedFolder struct {
	*mailbox.Folder
	rank int    // in places, of the folder or of the highest above it
	key  string // see sortKey
}

// rankFolders returns the folders that exist in the order in which they are shown.
func rankFolders(all []mailbox.Folder) []rankedFolder {
	ranks := make(map[string]int) // of folders with a use
	for i := range all {
		if p := specialIndex(&all[i]); p < len(specialFolders) && all[i].Exists {
			ranks[all[i].Name] = p
		}
	}
	list := make([]rankedFolder, 0, len(all))
	for i := range all {
		f := &all[i]
		if !f.Exists {
			continue
		}
		p, ok := ranks[f.Name]
		if !ok { // what is below a folder is shown with it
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

// sidebarFolders returns folders in the order in which they are shown.
func sidebarFolders(all []mailbox.Folder, here string) []folder {
	order := rankFolders(all)
	list := make([]folder, len(order))
	for i, f := range order {
		one := folder{
			Name: f.Name, Label: f.Name[strings.LastIndexByte(f.Name, '/')+1:], Icon: "folder", URL: "/?folder=" + url.QueryEscape(f.Name),
			Depth: min(strings.Count(f.Name, "/"), 4), Count: f.Unseen, Here: f.Name == here, NoMail: f.NoSelect,
		}
		if p := specialIndex(f.Folder); p < len(specialFolders) {
			one.Icon, one.Depth = specialFolders[p].icon, 0
			if f.Name == specialFolders[p].name {
				one.Label = specialFolders[p].label
			}
			switch specialFolders[p].use {
			case storage.Drafts:
				one.Count = f.Messages
			case storage.Sent, storage.Trash:
				one.Count = 0
			}
		} else if use := mailbox.LikelyUse(&f.Mailbox); use != storage.NoUse {
			one.Icon = iconOf(use)
		}
		list[i] = one
	}
	return list
}

// iconOf returns the icon of folders with a use.
func iconOf(use storage.SpecialUse) string {
	for _, p := range specialFolders {
		if p.use == use {
			return p.icon
		}
	}
	return "folder"
}

// sortKey returns the name of a folder as it is sorted: as people do it, and so that those below one follow it at once.
func sortKey(name string) string {
	var b strings.Builder
	for level := range strings.SplitSeq(name, "/") {
		b.WriteString(textclean.Fold(level) + "\x00" + level + "\x00")
	}
	return b.String()
}

// specialFolder returns the name of the account's folder for a use; the default one if there is no
// other.
func (v *request) specialFolder(use storage.SpecialUse) (string, error) {
	all, err := v.mail.List(v.r.Context())
	if err != nil {
		return "", err
	}
	return mailbox.NameFor(all, use), nil
}

// openSpecialFolder opens the folder for a use, and returns its name. Letters go through Drafts and Sent, so
// one that another program has deleted is made again. The view must be closed, but not after an error.
func (v *request) openSpecialFolder(use storage.SpecialUse) (string, *mailbox.View, error) {
	name, err := v.specialFolder(use)
	if err != nil {
		return "", nil, err
	}
	view, err := v.mail.Open(v.r.Context(), name)
	if errors.Is(err, covey.NotFound) {
		if err = v.mail.Create(v.r.Context(), name, use); err == nil || errors.Is(err, covey.Exists) {
			view, err = v.mail.Open(v.r.Context(), name)
		}
	}
	return name, view, err
}

// labelOf returns what people call a folder.
func labelOf(name string) string {
	for _, p := range specialFolders {
		if name == p.name {
			return p.label
		}
	}
	return name
}
