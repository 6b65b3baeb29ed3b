package webmail

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A folderHandler serves the page that manages folders.
type folderHandler struct{ *request }

// A foldersPage is the template data for the Folders page.
type foldersPage struct {
	Folders []managedFolder
	Total   int    // number of folders before filtering
	Find    string // filter on folder names
	More    string // URL of the next page, if any
	Error   string // why the last change failed, if it did

	// The "New folder" input, shown again after an error.
	Name, In string
}

// A managedFolder is an entry on the Folders page.
type managedFolder struct {
	folder
	Path       string // parent path, with a trailing slash
	Messages   uint32
	Bytes      int64
	Box        uint64
	LastUID    covey.UID // highest UID when the page was rendered
	Open       bool      // its edit form is shown
	Toggle     string    // URL that shows or hides the edit form
	Special    bool      // a special folder, which cannot be renamed or deleted
	CanEmpty   bool      // Trash or Spam
	To         string    // value of the rename field
	Loss       string    // what emptying or deleting the folder would destroy, if anything
	Subfolders int       // number of subfolders that would be deleted too
}

// showFolders lists the folders, with an edit form for the one named in the request.
func (v folderHandler) showFolders() error { return v.renderFolders("") }

func (v folderHandler) renderFolders(reason string) error {
	all, err := v.mailboxes()
	if err != nil {
		return err
	}
	page := foldersPage{Error: reason, Name: textclean.LineChars(v.r.PostForm.Get("name"), maxNameComponent), In: v.r.PostForm.Get("in")}
	trash := mailbox.NameFor(all, storage.Trash)
	byName := make(map[string]*mailbox.Folder, len(all))
	for i := range all {
		byName[all[i].Name] = &all[i]
	}
	list := sidebarFolders(v.lang, all, v.r.FormValue("folder"))
	page.Total, page.Find = len(list), textclean.Line(v.r.FormValue("find"), maxNameComponent)
	if list = filterFolders(list, page.Find); len(list) > maxSidebarFolders {
		list, page.More = v.pageOfFolders(list, page.Find)
	}
	for _, entry := range list {
		f := byName[entry.Name]
		m := managedFolder{
			folder: entry, Path: entry.path[:strings.LastIndexByte(entry.path, '/')+1], Messages: f.Messages, Bytes: f.Bytes, Box: uint64(f.ID),
			LastUID: max(f.UIDNext, 1) - 1, Open: entry.Here, Special: specialIndex(f) < len(specialFolders), To: f.Name, Toggle: href("/folders", "find", page.Find),
		}
		if !m.Open {
			m.Toggle = href("/folders", "find", page.Find, "folder", f.Name)
		}
		m.CanEmpty = mailbox.UseOf(&f.Mailbox) == storage.Junk || f.Name == trash
		if m.Open && (m.CanEmpty || strings.HasPrefix(f.Name, trash+"/")) {
			lost := lossOf(all, f, trash)
			m.Loss, m.Subfolders = lost.text(v.lang), lost.folders
		}
		if to := v.r.PostForm.Get("to"); m.Open && to != "" {
			m.To = to
		}
		page.Folders = append(page.Folders, m)
	}
	return v.show("folders", v.lang.T("Folders"), "", page)
}

// A loss counts the messages and folders that an operation permanently deletes.
type loss struct{ messages, folders int }

// lossOf returns what emptying or deleting f would remove. Emptying Spam keeps its subfolders.
func lossOf(all []mailbox.Folder, f *mailbox.Folder, trash string) loss {
	l := loss{messages: int(f.Messages)}
	for i := range all {
		if b := &all[i]; b.Exists && strings.HasPrefix(b.Name, f.Name+"/") && (f.Name == trash || strings.HasPrefix(f.Name, trash+"/")) {
			l.messages, l.folders = l.messages+int(b.Messages), l.folders+1
		}
	}
	return l
}

// text returns a phrase such as "3 messages and 1 folder", or "" if both counts are zero.
func (l loss) text(lang *i18n.Language) string {
	if l == (loss{}) {
		return ""
	}
	messages := lang.N(l.messages, "{n} message", "{n} messages")
	if l.folders == 0 {
		return messages
	}
	return lang.N(l.folders, "{messageCount} and {n} folder", "{messageCount} and {n} folders", messages)
}

// pageOfFolders returns one page of list and the URL of the next page, if any. The page starts
// after the folder in the "after" parameter, but is shifted if necessary to include the open
// folder.
func (v folderHandler) pageOfFolders(list []folder, find string) (part []folder, more string) {
	after := v.r.FormValue("after")
	from := slices.IndexFunc(list, func(f folder) bool { return f.Name == after }) + 1
	open := slices.IndexFunc(list, func(f folder) bool { return f.Here })
	if open >= 0 && (open < from || open >= from+maxSidebarFolders) {
		from = open
	}
	part = list[from:min(from+maxSidebarFolders, len(list))]
	if from+len(part) < len(list) {
		more = href("/folders", "find", find, "after", part[len(part)-1].Name)
	}
	return part, more
}

// maxNameComponent is the maximum length of one component of a folder name, in bytes.
const maxNameComponent = storage.MaxLevelLength

// changeFolder creates, renames, empties or deletes a folder, or marks it read. It is idempotent.
func (v folderHandler) changeFolder() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	all, err := v.mail.List(v.r.Context())
	if err != nil {
		return err
	}
	c := folderChange{v: v.request, all: all, name: form.Get("folder")}
	operations := map[string]func() (notice, error){
		"make": func() (notice, error) { return c.create(form.Get("in"), form.Get("name")) }, "rename": func() (notice, error) { return c.rename(form.Get("to")) },
		"delete": c.delete, "empty": c.empty, "read": c.markRead,
	}
	do := operations[form.Get("do")]
	if do == nil {
		return covey.Errorf(covey.Invalid, "unknown folder action")
	}
	n, err := do()
	if err == nil {
		v.flash(n)
		v.redirect(webui.LocalPath(form.Get("next")))
		return nil
	}
	switch covey.KindOf(err) {
	case covey.Exists:
		return v.renderFolders(v.lang.T("A folder with that name already exists."))
	case covey.Invalid, covey.Limit, covey.TooBig:
		return v.renderFolders(v.lang.Error(err, "That folder name isn't allowed."))
	}
	return err
}

// A folderChange is an operation on one folder.
type folderChange struct {
	v    *request
	all  []mailbox.Folder // before the change, sorted by name
	name string
}

// find returns the named folder, or nil if it does not exist.
func (c *folderChange) find(name string) *mailbox.Folder {
	i, ok := slices.BinarySearchFunc(c.all, name, func(f mailbox.Folder, name string) int { return strings.Compare(f.Name, name) })
	if !ok || !c.all[i].Exists {
		return nil
	}
	return &c.all[i]
}

// descendants returns the names of all folders under name, children before their parents.
func (c *folderChange) descendants(name string) (list []string) {
	for _, f := range c.all {
		if f.Exists && strings.HasPrefix(f.Name, name+"/") {
			list = append(list, f.Name)
		}
	}
	slices.Reverse(list) // c.all is sorted by name
	return list
}

// create creates a folder. If parent is set, the new folder is a subfolder of it.
func (c *folderChange) create(parent, name string) (notice, error) {
	if parent != "" {
		name = parent + "/" + name
	}
	name, err := typedFolderName(c.v, name)
	if err != nil {
		return notice{}, err
	}
	err = folderHandler{c.v}.createFolder(name)
	if errors.Is(err, covey.Exists) { // possibly a repeated request
		return notice{Text: c.v.lang.T("Folder “{folder}” already exists.", labelOf(c.v.lang, name))}, nil
	}
	return notice{Text: c.v.lang.T("Folder “{folder}” created.", labelOf(c.v.lang, name))}, err
}

// createFolder creates a folder and subscribes to it, because some mail clients show only subscribed folders.
func (v folderHandler) createFolder(name string) error {
	v.folderCache = nil
	if err := v.mail.Create(v.r.Context(), name, storage.NoUse); err != nil {
		return err
	}
	return v.mail.Subscribe(v.r.Context(), name)
}

// createDestination returns the folder with a name that the user typed, which it creates if necessary. If
// the user must choose another name, it returns the reason instead.
func (v folderHandler) createDestination(typed string) (name, problem string, err error) {
	if name, err = typedFolderName(v.request, typed); err == nil {
		err = v.createFolder(name)
	}
	switch kind := covey.KindOf(err); {
	case err == nil, kind == covey.Exists:
		return name, "", nil
	case kind == covey.Invalid, kind == covey.Limit:
		return "", v.lang.Error(err, "That folder name isn't allowed."), nil
	}
	return "", "", err
}

// folderName normalizes a folder name entered by the user so that IMAP clients can open it. It
// converts the name to NFC (RFC 9051 section 5.1), removes invisible characters and trims spaces
// from each component. The joiners U+200C and U+200D are kept because some languages need them.
func folderName(typed string) (string, error) {
	if len(typed) > maxReference {
		return "", covey.Errorf(covey.Invalid, "%w", covey.Boundf("That folder name is too long."))
	}
	levels := strings.Split(typed, "/")
	for i, level := range levels {
		level = strings.Map(func(c rune) rune {
			if c == '\u200b' || c == '\u2060' || c == '\ufeff' { // textclean.Line removes the other invisible characters
				return -1
			}
			return c
		}, level)
		switch levels[i] = norm.NFC.String(textclean.Line(level, len(level))); {
		case levels[i] == "." || levels[i] == "..":
			return "", covey.Errorf(covey.Invalid, "%w", covey.Boundf("A folder cannot be named “.” or “..”: mail clients could not open it."))
		case len(levels[i]) > maxNameComponent:
			return "", covey.Errorf(covey.Invalid, "%w", covey.Boundf("That folder name is too long: it has %d bytes in UTF-8, and the limit is %d.", len(levels[i]), maxNameComponent))
		}
	}
	return storage.CleanName(strings.Join(levels, "/"))
}

// checkNotSpecial returns an error if the folder is a special folder.
func (c *folderChange) checkNotSpecial() error {
	if f := c.find(c.name); f != nil && specialIndex(f) < len(specialFolders) {
		return userError{Status: 403, Text: c.v.lang.T("{folder} is a system folder and can't be renamed or deleted.", labelOf(c.v.lang, c.name))}
	}
	return nil
}

// rename renames the folder and its subfolders, and updates filters that refer to it.
func (c *folderChange) rename(to string) (notice, error) {
	if err := c.checkNotSpecial(); err != nil {
		return notice{}, err
	}
	to, err := typedFolderName(c.v, to)
	if err != nil {
		return notice{}, err
	}
	n := notice{Text: c.v.lang.T("Folder “{folder}” renamed to “{name}”.", labelOf(c.v.lang, c.name), labelOf(c.v.lang, to))}
	if alreadyDone := c.find(c.name) == nil && c.find(to) != nil || to == c.name; !alreadyDone {
		if err := c.renameTo(to); err != nil {
			return n, err
		}
	}
	if strings.HasPrefix(to, mailbox.NameFor(c.all, storage.Trash)+"/") { // filters must not deliver into the Trash
		return n, nil
	}
	if err := c.v.user().RenameFilterFolder(c.v.r.Context(), c.name, to); err != nil { // the rename itself succeeded
		c.v.s.log.Warn("cannot update filters after renaming a folder", "account", c.v.account.Address.String(), "err", err)
		n.Text += " " + c.v.lang.T("Your filters couldn't be updated and still use the old name.")
	}
	return n, nil
}

// renameTo renames the folder and moves its subscriptions to the new names.
func (c *folderChange) renameTo(to string) error {
	ctx := c.v.r.Context()
	if err := c.v.mail.Rename(ctx, c.name, to); err != nil {
		return err
	}
	for _, name := range append(c.descendants(c.name), c.name) {
		if f := c.find(name); f != nil && !f.Subscribed {
			continue
		}
		if err := errors.Join(c.v.mail.Subscribe(ctx, to+name[len(c.name):]), c.v.mail.Unsubscribe(ctx, name)); err != nil {
			c.v.s.log.Debug("cannot update folder subscription", "err", err) // the rename itself succeeded
		}
	}
	return nil
}

// delete moves the folder and its subfolders to the Trash. If they contain no mail or are already
// in the Trash, it deletes them permanently.
func (c *folderChange) delete() (notice, error) {
	if err := c.checkNotSpecial(); err != nil {
		return notice{}, err
	}
	deleted := notice{Text: c.v.lang.T("Folder “{folder}” deleted.", c.name)}
	f, trash := c.find(c.name), mailbox.NameFor(c.all, storage.Trash)
	if f == nil {
		return deleted, nil
	}
	tree := append(c.descendants(c.name), c.name)
	hasMail := slices.ContainsFunc(tree, func(name string) bool { return c.find(name).Messages > 0 })
	if !hasMail {
		return deleted, c.deleteTree(c.v.r.Context(), tree)
	}
	if strings.HasPrefix(c.name, trash+"/") {
		lost := lossOf(c.all, f, trash).text(c.v.lang)
		deleted.Text = c.v.lang.T("Folder “{folder}” permanently deleted, along with {itemCounts}.", c.name, lost)
		if c.v.mail.KeepDeleted() > 0 {
			deleted.Text = c.v.lang.T("Folder “{folder}” deleted, along with {itemCounts}.", c.name, lost)
		}
		return deleted, c.deleteTree(c.v.r.Context(), tree)
	}
	base, err := folderName(trash + "/" + c.name[strings.LastIndexByte(c.name, '/')+1:])
	if err != nil { // a name that only older versions of Covey allowed
		base = trash + "/Folder"
	}
	to := base
	for n := 2; c.find(to) != nil; n++ {
		to = base + " " + strconv.Itoa(n)
	}
	return notice{Text: c.v.lang.T("Folder “{folder}” moved to Trash.", c.name), Renamed: &folderRename{From: to, To: c.name}}, c.renameTo(to)
}

// deleteTree deletes the given folders, which must list children before their parents.
func (c *folderChange) deleteTree(ctx context.Context, tree []string) error {
	for _, name := range tree {
		err := c.v.mail.Delete(ctx, name)
		if err != nil && !errors.Is(err, covey.NotFound) { // a placeholder parent disappears with its last child
			return err
		}
		if err := c.v.mail.Unsubscribe(ctx, name); err != nil {
			c.v.s.log.Debug("cannot update folder subscription", "err", err)
		}
	}
	return nil
}

// empty permanently deletes the contents of Trash or Spam, except messages that arrived after the
// page was rendered.
func (c *folderChange) empty() (notice, error) {
	f, trash := c.find(c.name), mailbox.NameFor(c.all, storage.Trash)
	if f == nil || f.Name != trash && mailbox.UseOf(&f.Mailbox) != storage.Junk {
		return notice{}, covey.Errorf(covey.Denied, "only Trash and Spam can be emptied")
	}
	lost := lossOf(c.all, f, trash)
	if known, err := strconv.Atoi(c.v.r.PostForm.Get("below")); err == nil && lost.folders > known {
		return notice{}, covey.Errorf(covey.Conflict, "found %d subfolders of %q, but the page showed %d", lost.folders, f.Name, known)
	}
	view, uids, err := c.open()
	if err != nil {
		return notice{}, err
	}
	defer view.Close()
	if len(uids) > 0 {
		if _, err := view.Remove(c.v.r.Context(), uids); err != nil {
			return notice{}, err
		}
	}
	lost.messages += int(uidset.Count(uids)) - int(f.Messages) // messages newer than the page were not deleted
	if f.Name == trash {
		err = c.deleteTree(c.v.r.Context(), c.descendants(trash))
	}
	return notice{Text: c.emptiedText(lost)}, err
}

func (c *folderChange) emptiedText(lost loss) string {
	lang := c.v.lang
	label := labelOf(lang, c.name)
	switch {
	case lost == loss{}:
		return lang.T("{folder} emptied: no messages deleted.", label)
	case c.v.mail.KeepDeleted() > 0:
		return lang.T("{folder} emptied: {itemCounts} deleted.", label, lost.text(lang))
	}
	return lang.T("{folder} emptied: {itemCounts} permanently deleted.", label, lost.text(lang))
}

// markRead marks as read all messages that were in the folder when the page was rendered.
func (c *folderChange) markRead() (notice, error) {
	view, uids, err := c.open()
	if err != nil {
		return notice{}, err
	}
	defer view.Close()
	if len(uids) > 0 {
		_, err = view.Store(c.v.r.Context(), mailbox.Flags{UIDs: uids, Op: storage.AddFlags, Flags: covey.Flags{System: covey.Seen}})
	}
	return notice{Text: c.v.lang.T("All messages in {folder} marked as read.", labelOf(c.v.lang, c.name))}, err
}

// open opens the folder and returns the messages that existed when the page was rendered. On
// success, the caller must close the view.
func (c *folderChange) open() (view *mailbox.View, uids []storage.UIDRange, err error) {
	form := c.v.r.PostForm
	if view, err = c.v.mail.Open(c.v.r.Context(), c.name); err != nil {
		return nil, nil, err
	}
	if uids, err = uidsUpTo(view, form.Get("box"), form.Get("upto")); err != nil {
		view.Close()
		return nil, nil, err
	}
	return view, uids, nil
}

// uidsUpTo returns the messages in view with UIDs up to lastUID. It fails if the folder's ID is no
// longer box, the ID on the rendered page. A box of "" or "0" means that it had no ID yet.
func uidsUpTo(view *mailbox.View, box, lastUID string) ([]storage.UIDRange, error) {
	if current := strconv.FormatUint(uint64(view.Mailbox().ID), 10); box != "" && box != "0" && box != current {
		return nil, covey.Errorf(covey.Conflict, "the folder was replaced by another with the same name")
	}
	last, err := strconv.ParseUint(lastUID, 10, 32)
	if err != nil {
		return nil, covey.Errorf(covey.Invalid, "invalid last UID: %w", err)
	}
	if last == 0 {
		return nil, nil
	}
	return view.Within([]storage.UIDRange{{First: 1, Last: covey.UID(last)}}), nil
}
