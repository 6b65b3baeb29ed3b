package mailquery

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// A FolderTerm is an in: operator of a query.
type FolderTerm struct {
	Name    string // empty for in:anywhere
	Negated bool
}

// folderTerm returns the query for in:name. In a removal, a negated folder includes its subfolders, so that
// -in:Archive also spares Archive/2024.
func (p *parser) folderTerm(name string) *search.Query {
	if strings.EqualFold(name, "anywhere") {
		name = ""
	}
	p.result.Folders = append(p.result.Folders, FolderTerm{name, p.negations > 0})
	if name == "" || !p.strict || !p.isNegated() {
		return search.InMailbox(func(box *storage.Mailbox) bool { return name == "" || p.HasName(box, name) })
	}
	excluded := p.result.Excluded
	if !isStandardFolder(name) {
		excluded.Names = append(excluded.Names, name)
	}
	return search.InMailbox(func(box *storage.Mailbox) bool { return excluded.covers(name, box) })
}

// ExcludedFolders holds the folders that a strict query spares. It is not safe for concurrent use.
type ExcludedFolders struct {
	Names   []string // without those of the standard folders
	account []storage.Mailbox
}

// SetFolders gives the query the folders of the account that is searched next. Without them, -in:Archive
// would not know that "Archiv/2024" is below the folder with that use.
func (e *ExcludedFolders) SetFolders(folders []storage.Mailbox) { e.account = folders }

// Exists reports whether the account has a folder that a name stands for.
func (e *ExcludedFolders) Exists(name string) bool {
	return slices.ContainsFunc(e.account, func(box storage.Mailbox) bool { return e.covers(name, &box) })
}

// covers reports whether box is the named folder or lies below it.
func (e *ExcludedFolders) covers(name string, box *storage.Mailbox) bool {
	if hasNameOrUse(box, name) {
		return true
	}
	end := strings.LastIndexByte(box.Name, '/')
	if end < 0 {
		return false
	}
	parent := storage.Mailbox{Name: box.Name[:end]}
	if i := slices.IndexFunc(e.account, func(b storage.Mailbox) bool { return b.Name == parent.Name }); i >= 0 {
		parent = e.account[i]
	}
	return e.covers(name, &parent)
}

// isStandardFolder reports whether name stands for a folder that every account has, even before it is stored.
func isStandardFolder(name string) bool {
	return strings.EqualFold(name, storage.Inbox) || slices.ContainsFunc(storage.DefaultFolders(), func(d storage.DefaultFolder) bool {
		return hasNameOrUse(&storage.Mailbox{Name: d.Name, Use: d.Use}, name)
	})
}

// hasNameOrUse reports whether a folder has the name, or the special use of the default folder with that
// name. Mail clients give these folders different names in different accounts.
func hasNameOrUse(box *storage.Mailbox, name string) bool {
	if strings.EqualFold(box.Name, name) {
		return true
	}
	use := mailbox.UseOf(box)
	if strings.EqualFold(name, "spam") {
		return use == storage.Junk
	}
	return use != storage.NoUse && slices.ContainsFunc(storage.DefaultFolders(), func(d storage.DefaultFolder) bool {
		return d.Use == use && strings.EqualFold(d.Name, name)
	})
}
