package webmail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A folderHandler serves the page that manages folders.
type folderHandler struct{ *request }

// A foldersPage is what the page for folders shows.
type foldersPage struct {
	Folders []managedFolder
	Total   int    // of all folders
	Find    string // only folders with this in their names are shown
	More    string // the URL of the page with those that have no room here; empty: it has all
	Reason  string // why the last change was not made; empty: it was, or there was none

	// What was typed for a folder that was not made.
	Name, In string
}

// A managedFolder is a folder with what can be done to it.
type managedFolder struct {
	folder
	Path     string // the levels above it, with the last slash
	Messages uint32
	Bytes    int64
	Box      uint64
	Upto     covey.UID // the last message that the page knows of
	Open     bool      // what can be done is shown
	Toggle   string    // the URL that shows it, or hides it
	Fixed    bool      // it has a use, and keeps its name
	Bin      bool      // what is in it can be deleted for good
	To       string    // the name that it is to get
	Loss     string    // what is lost for good if it is emptied, or deleted; empty: nothing is
	Below    int       // folders that are lost with it
}

// showFolders shows all folders, and of the one that is named by the request what can be done to it.
func (v folderHandler) showFolders() error { return v.renderFolders("") }

func (v folderHandler) renderFolders(reason string) error {
	all, err := v.mailboxes()
	if err != nil {
		return err
	}
	page := foldersPage{Reason: reason, Name: textclean.LineChars(v.r.PostForm.Get("name"), maxLevel), In: v.r.PostForm.Get("in")}
	trash := mailbox.NameFor(all, storage.Trash)
	named := make(map[string]*mailbox.Folder, len(all))
	for i := range all {
		named[all[i].Name] = &all[i]
	}
	list := sidebarFolders(all, v.r.FormValue("folder"))
	page.Total, page.Find = len(list), textclean.Line(v.r.FormValue("find"), maxLevel)
	if list = filterFolders(list, page.Find); len(list) > maxSidebarFolders {
		list, page.More = v.pageOfFolders(list, page.Find)
	}
	for _, one := range list {
		f := named[one.Name]
		m := managedFolder{
			folder: one, Path: one.Name[:strings.LastIndexByte(one.Name, '/')+1], Messages: f.Messages, Bytes: f.Bytes, Box: uint64(f.ID),
			Upto: max(f.UIDNext, 1) - 1, Open: one.Here, Fixed: specialIndex(f) < len(specialFolders), To: f.Name, Toggle: href("/folders", "find", page.Find),
		}
		if !m.Open {
			m.Toggle = href("/folders", "find", page.Find, "folder", f.Name)
		}
		m.Bin = mailbox.UseOf(&f.Mailbox) == storage.Junk || f.Name == trash
		if m.Open && (m.Bin || strings.HasPrefix(f.Name, trash+"/")) {
			lost := lossOf(all, f, trash)
			m.Loss, m.Below = lost.String(), lost.folders
		}
		if to := v.r.PostForm.Get("to"); m.Open && to != "" {
			m.To = to
		}
		page.Folders = append(page.Folders, m)
	}
	return v.show("folders", "Folders", "", page)
}

// A loss is what is deleted for good.
type loss struct{ messages, folders int }

// lossOf returns what is lost with all that is in a folder. Those below Spam stay when it is emptied.
func lossOf(all []mailbox.Folder, f *mailbox.Folder, trash string) loss {
	l := loss{messages: int(f.Messages)}
	for i := range all {
		if b := &all[i]; b.Exists && strings.HasPrefix(b.Name, f.Name+"/") && (f.Name == trash || strings.HasPrefix(f.Name, trash+"/")) {
			l.messages, l.folders = l.messages+int(b.Messages), l.folders+1
		}
	}
	return l
}

// String returns it in words, empty if it is nothing.
func (l loss) String() string {
	switch l.folders {
	case 0:
		if l.messages == 0 {
			return ""
		}
		return messageCount(l.messages)
	case 1:
		return messageCount(l.messages) + " and 1 folder"
	}
	return fmt.Sprintf("%s and %d folders", messageCount(l.messages), l.folders)
}

// pageOfFolders returns as many folders as a page has room for: those behind the one that the request names, or from the one on
// that is open. more is the URL of the next page; empty: there is none.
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

// maxLevel bounds the name of a folder without those above it, in octets.
const maxLevel = storage.MaxLevelLength

// changeFolder makes, renames, empties or deletes a folder, or marks its messages. Done twice, it has the
// same effect.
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
	does := map[string]func() (notice, error){
		"make": func() (notice, error) { return c.create(form.Get("in"), form.Get("name")) }, "rename": func() (notice, error) { return c.rename(form.Get("to")) },
		"delete": c.delete, "empty": c.empty, "read": c.markRead,
	}
	do := does[form.Get("do")]
	if do == nil {
		return covey.Errorf(covey.Invalid, "unknown change")
	}
	n, err := do()
	if err == nil {
		v.flash(n)
		v.redirect(localPath(form.Get("next")))
		return nil
	}
	switch covey.KindOf(err) {
	case covey.Exists:
		return v.renderFolders("There is a folder of that name already.")
	case covey.Invalid, covey.Limit, covey.TooBig:
		return v.renderFolders(covey.BoundOf(err, "A folder cannot have that name."))
	}
	return err
}

// folderChange is a change to one folder.
type folderChange struct {
	v    *request
	all  []mailbox.Folder // as they are before it, in the order of their names
	name string
}

// find returns a folder, nil if there is none of that name.
func (c *folderChange) find(name string) *mailbox.Folder {
	i, ok := slices.BinarySearchFunc(c.all, name, func(f mailbox.Folder, name string) int { return strings.Compare(f.Name, name) })
	if !ok || !c.all[i].Exists {
		return nil
	}
	return &c.all[i]
}

// descendants returns the folders below one, the deepest first.
func (c *folderChange) descendants(name string) (list []string) {
	for _, f := range c.all {
		if f.Exists && strings.HasPrefix(f.Name, name+"/") {
			list = append(list, f.Name)
		}
	}
	slices.Reverse(list) // they come in the order of their names
	return list
}

// create makes a folder, below another one or not.
func (c *folderChange) create(in, name string) (notice, error) {
	if in != "" {
		name = in + "/" + name
	}
	name, err := folderName(name)
	if err != nil {
		return notice{}, err
	}
	err = c.v.mail.Create(c.v.r.Context(), name, storage.NoUse)
	if errors.Is(err, covey.Exists) { // or the request came twice
		return notice{Text: "There is a folder “" + name + "” already."}, nil
	}
	if err == nil {
		err = c.v.mail.Subscribe(c.v.r.Context(), name) // so that all mail programs show it
	}
	return notice{Text: "The folder “" + name + "” was made."}, err
}

// folderName returns a name that was typed in the form in which IMAP clients can open it: in NFC (RFC 9051 section 5.1), and without
// invisible characters or spaces around its levels. The joiners U+200C and U+200D stay because some scripts need them.
func folderName(typed string) (string, error) {
	if len(typed) > maxReference {
		return "", covey.Errorf(covey.Invalid, "%w", covey.Boundf("That folder name is too long."))
	}
	levels := strings.Split(typed, "/")
	for i, level := range levels {
		level = strings.Map(func(c rune) rune {
			if c == '\u200b' || c == '\u2060' || c == '\ufeff' { // clean removes the others
				return -1
			}
			return c
		}, level)
		switch levels[i] = norm.NFC.String(textclean.Line(level, len(level))); {
		case levels[i] == "." || levels[i] == "..":
			return "", covey.Errorf(covey.Invalid, "%w", covey.Boundf("A folder cannot be named “.” or “..”: mail clients could not open it."))
		case len(levels[i]) > maxLevel:
			return "", covey.Errorf(covey.Invalid, "%w", covey.Boundf("That folder name is too long: it has %d bytes in UTF-8, and the limit is %d.", len(levels[i]), maxLevel))
		}
	}
	return storage.CleanName(strings.Join(levels, "/"))
}

// checkNotSpecial is the error for a folder that has a use.
func (c *folderChange) checkNotSpecial() error {
	if f := c.find(c.name); f != nil && specialIndex(f) < len(specialFolders) {
		return userError{Status: 403, Text: labelOf(c.name) + " stays as it is: mail programs look for it."}
	}
	return nil
}

// rename gives a folder, and all below it, another name.
func (c *folderChange) rename(to string) (notice, error) {
	if err := c.checkNotSpecial(); err != nil {
		return notice{}, err
	}
	to, err := folderName(to)
	if err != nil {
		return notice{}, err
	}
	n := notice{Text: "“" + c.name + "” is called “" + to + "” now."}
	if twice := c.find(c.name) == nil && c.find(to) != nil || to == c.name; !twice {
		if err := c.renameTo(to); err != nil {
			return n, err
		}
	}
	if strings.HasPrefix(to, mailbox.NameFor(c.all, storage.Trash)+"/") { // no new mail is to go there
		return n, nil
	}
	if err := c.v.user().RenameFilterFolder(c.v.r.Context(), c.name, to); err != nil { // the folder is where it should be
		c.v.s.log.Warn("filters name a folder as it was called", "account", c.v.account.Address.String(), "err", err)
		n.Text += " Your filters still have its old name."
	}
	return n, nil
}

// renameTo renames a folder, and takes along which names mail programs show.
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
			c.v.s.log.Debug("subscription stays behind", "err", err) // the folder is where it should be
		}
	}
	return nil
}

// delete puts a folder with mail into the Trash, with all below it. One without mail, or one
// that is there already, is deleted for good.
func (c *folderChange) delete() (notice, error) {
	if err := c.checkNotSpecial(); err != nil {
		return notice{}, err
	}
	gone := notice{Text: "The folder “" + c.name + "” was deleted."}
	f, trash := c.find(c.name), mailbox.NameFor(c.all, storage.Trash)
	if f == nil {
		return gone, nil
	}
	tree := append(c.descendants(c.name), c.name)
	mail := slices.ContainsFunc(tree, func(name string) bool { return c.find(name).Messages > 0 })
	if !mail {
		return gone, c.deleteTree(c.v.r.Context(), tree)
	}
	if strings.HasPrefix(c.name, trash+"/") {
		gone.Text = "The folder “" + c.name + "” was deleted for good, with " + lossOf(c.all, f, trash).String() + " in it."
		return gone, c.deleteTree(c.v.r.Context(), tree)
	}
	base, err := folderName(trash + "/" + c.name[strings.LastIndexByte(c.name, '/')+1:])
	if err != nil { // an earlier version allowed that name
		base = trash + "/Folder"
	}
	to := base
	for n := 2; c.find(to) != nil; n++ {
		to = base + " " + strconv.Itoa(n)
	}
	return notice{Text: "The folder “" + c.name + "” is in the Trash.", Renamed: &folderRename{From: to, To: c.name}}, c.renameTo(to)
}

// deleteTree deletes folders, each after those below it.
func (c *folderChange) deleteTree(ctx context.Context, tree []string) error {
	for _, name := range tree {
		err := c.v.mail.Delete(ctx, name)
		if err != nil && !errors.Is(err, covey.NotFound) { // a name alone goes with the last below it
			return err
		}
		if err := c.v.mail.Unsubscribe(ctx, name); err != nil {
			c.v.s.log.Debug("subscription stays behind", "err", err)
		}
	}
	return nil
}

// empty deletes for good what is in the Trash or in Spam, as far as the page knew of it.
func (c *folderChange) empty() (notice, error) {
	f, trash := c.find(c.name), mailbox.NameFor(c.all, storage.Trash)
	if f == nil || f.Name != trash && mailbox.UseOf(&f.Mailbox) != storage.Junk {
		return notice{}, covey.Errorf(covey.Denied, "only the Trash and Spam are emptied")
	}
	lost := lossOf(c.all, f, trash)
	if known, err := strconv.Atoi(c.v.r.PostForm.Get("below")); err == nil && lost.folders > known {
		return notice{}, covey.Errorf(covey.Conflict, "%d folders below %q, and the page knew of %d", lost.folders, f.Name, known)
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
	lost.messages += countUIDs(uids) - int(f.Messages) // what the page did not know of stays
	if f.Name == trash {
		err = c.deleteTree(c.v.r.Context(), c.descendants(trash))
	}
	return notice{Text: labelOf(c.name) + " is empty: " + cmp.Or(lost.String(), "nothing was") + " deleted for good."}, err
}

// markRead marks all messages of a folder as read, as far as the page knew of them.
func (c *folderChange) markRead() (notice, error) {
	view, uids, err := c.open()
	if err != nil {
		return notice{}, err
	}
	defer view.Close()
	if len(uids) > 0 {
		_, err = view.Store(c.v.r.Context(), mailbox.Flags{UIDs: uids, Op: storage.AddFlags, Flags: covey.Flags{System: covey.Seen}})
	}
	return notice{Text: "All in " + labelOf(c.name) + " is marked as read."}, err
}

// open opens the folder. uids are the messages that the page knew of. The view must be closed,
// but not after an error.
func (c *folderChange) open() (view *mailbox.View, uids []storage.UIDRange, err error) {
	form := c.v.r.PostForm
	if view, err = c.v.mail.Open(c.v.r.Context(), c.name); err != nil {
		return nil, nil, err
	}
	if uids, err = upTo(view, form.Get("box"), form.Get("upto")); err != nil {
		view.Close()
		return nil, nil, err
	}
	return view, uids, nil
}

// upTo returns the messages of a folder up to the last one that a page knew of. box is the id
// that the folder had then, empty or 0 if it had none.
func upTo(view *mailbox.View, box, upto string) ([]storage.UIDRange, error) {
	if now := strconv.FormatUint(uint64(view.Mailbox().ID), 10); box != "" && box != "0" && box != now {
		return nil, covey.Errorf(covey.Conflict, "another folder has that name now")
	}
	last, err := strconv.ParseUint(upto, 10, 32)
	if err != nil {
		return nil, covey.Errorf(covey.Invalid, "last message: %w", err)
	}
	if last == 0 {
		return nil, nil
	}
	return view.Within([]storage.UIDRange{{First: 1, Last: covey.UID(last)}}), nil
}
