package webmail

import (
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/storage"
)

// An account may have thousands of folders, and a page lists each of them twice. With html/template
// that would dominate the rendering time, so this file generates that HTML directly.

const (
	maxSidebarFolders = 300 // maximum in the sidebar or on one page of the folder list
	minSidebarFolders = 100 // a truncated sidebar still shows at least this many
)

// VisibleFolders returns the folders to show in the sidebar. If there are too many, subfolders are
// hidden unless their parent is open or they have unread mail; otherwise every page could be
// megabytes long. The Folders page lists the rest.
func (v pageData) VisibleFolders() []folder {
	if len(v.Folders) <= maxSidebarFolders {
		return v.Folders
	}
	list := v.expandedFolders()
	if len(list) <= maxSidebarFolders {
		return list
	}
	return pickFolders(list)
}

// TrashURL returns the URL of the page where the Trash can be emptied.
func (v pageData) TrashURL() string {
	for _, f := range v.Folders {
		if f.Icon == "trash" { // special-use folders sort first
			return href("/folders", "folder", f.Name)
		}
	}
	return "/folders"
}

// HiddenFolders returns the number of folders omitted from the sidebar.
func (v pageData) HiddenFolders() int { return len(v.Folders) - len(v.VisibleFolders()) }

// pickFolders shortens a very long folder list, preserving its order. It gives priority to
// special-use folders, the current folder and its ancestors, and then to folders with unread mail.
// If that leaves fewer than minSidebarFolders, it adds folders from the top of the list.
func pickFolders(list []folder) (picked []folder) {
	here := ""
	for i := range list {
		if list[i].Here {
			here = list[i].Name
		}
	}
	kept, n := make([]bool, len(list)), 0
	for _, rule := range []struct {
		limit int
		keep  func(*folder) bool
	}{
		{maxSidebarFolders, func(f *folder) bool { return f.Icon != "folder" || f.Here || strings.HasPrefix(here, f.Name+"/") }},
		{maxSidebarFolders, func(f *folder) bool { return f.Count > 0 }},
		{minSidebarFolders, func(*folder) bool { return true }},
	} {
		for i := range list {
			if n < rule.limit && !kept[i] && rule.keep(&list[i]) {
				kept[i] = true
				n++
			}
		}
	}
	for i := range list {
		if kept[i] {
			picked = append(picked, list[i])
		}
	}
	return picked
}

// expandedFolders returns the folders to show when only the current folder and its ancestors are
// expanded. Subfolders with unread mail are always included.
func (v pageData) expandedFolders() []folder {
	here := ""
	for i := range v.Folders {
		if v.Folders[i].Here {
			here = v.Folders[i].Name + "/"
		}
	}
	var list []folder
	collapsed := "" // name prefix of the collapsed folder's subfolders
	for _, f := range v.Folders {
		if collapsed != "" && strings.HasPrefix(f.Name, collapsed) {
			if f.Count > 0 {
				list = append(list, f)
			}
			continue
		}
		list, collapsed = append(list, f), ""
		if prefix := f.Name + "/"; !f.NoMail && !strings.HasPrefix(here, prefix) { // an unselectable folder could never be expanded
			collapsed = prefix
		}
	}
	return list
}

// MenuLabel names the current folder or page on the button that opens the sidebar.
func (v pageData) MenuLabel() string {
	for i := range v.Folders {
		if v.Folders[i].Here {
			return v.Folders[i].Label
		}
	}
	switch {
	case len(v.Settings) > 0:
		return v.lang.T("Settings")
	case v.Query != "":
		return v.lang.T("title::Search")
	}
	return v.Title
}

// List returns the sidebar's folders as HTML list items.
func (v pageData) List() template.HTML {
	var b strings.Builder
	for _, f := range v.VisibleFolders() {
		f.writeItem(v.lang, &b)
	}
	return template.HTML(b.String())
}

func (f *folder) writeItem(lang *i18n.Language, b *strings.Builder) {
	label := string(webui.Icon(f.Icon)) + "<span>" + template.HTMLEscapeString(f.Label) + "</span>"
	b.WriteString("\n<li class=\"d" + strconv.Itoa(f.Depth) + "\">")
	if f.NoMail {
		b.WriteString(`<span class="plain">` + label + "</span></li>")
		return
	}
	b.WriteString(`<a href="` + template.HTMLEscapeString(f.URL) + `"`)
	if f.Here {
		b.WriteString(` aria-current="page"`)
	}
	if f.Count == 0 {
		b.WriteString(">" + label + "</a></li>")
		return
	}
	counted := lang.T("after a number::unread")
	if f.Icon == "draft" {
		counted = lang.N(int(f.Count), "after a number::draft", "drafts")
	}
	b.WriteString(` class="has">` + label + "<b>" + decimal(f.Count) + `<span class="word"> ` + template.HTMLEscapeString(counted) + "</span></b></a></li>")
}

// Targets returns the "Move to" destinations as HTML options. The final options lead to chooseFolder.
func (v pageData) Targets() template.HTML {
	var b strings.Builder
	list := v.VisibleFolders()
	for i := range list {
		if f := &list[i]; !f.NoMail && !f.Here {
			b.WriteString(`<option value="` + template.HTMLEscapeString(f.Name) + `">` + template.HTMLEscapeString(f.FullLabel()) + "</option>")
		}
	}
	if len(list) < len(v.Folders) {
		b.WriteString(`<option value="">` + template.HTMLEscapeString(v.lang.T("Other folder…")) + `</option>`)
	}
	b.WriteString(`<option value="">` + template.HTMLEscapeString(v.lang.T("New folder…")) + `</option>`)
	return template.HTML(b.String())
}

// FullLabel returns the label to use outside the folder tree: the full path for a subfolder.
func (f folder) FullLabel() string {
	if f.Depth > 0 {
		return f.path
	}
	return f.Label
}

// filterFolders returns the folders whose names contain text, ignoring case and accents.
func filterFolders(list []folder, text string) (matches []folder) {
	text = textclean.Fold(strings.TrimSpace(text))
	for _, f := range list {
		if strings.Contains(textclean.Fold(f.Name), text) || strings.Contains(textclean.Fold(f.path), text) {
			matches = append(matches, f)
		}
	}
	return matches
}

// A movePage is the template data for choosing a destination folder.
type movePage struct {
	Fields  []formField // the selection
	Back    string
	Find    string
	Folders []folder
	Omitted int // number of matching folders not shown

	New, Problem string // the name that was typed for a new folder, and why it cannot be created
}

// A formField is a hidden field that is carried over to the next form.
type formField struct{ Name, Value string }

// selectionFields returns the fields of a form that select messages and name the page to return to.
func selectionFields(form url.Values) (fields []formField) {
	for _, name := range []string{"folder", "box", "uid", "all", "q", "next"} {
		for _, value := range form[name] {
			fields = append(fields, formField{name, value})
		}
	}
	return fields
}

// chooseFolder shows a folder picker for a move that has no destination yet. A drop-down list does
// not fit on a phone, and some users have thousands of folders.
func (v listHandler) chooseFolder(form url.Values, back, problem string) error {
	all, err := v.sidebar("")
	if err != nil {
		return err
	}
	page := movePage{
		Fields: selectionFields(form), Back: back, Find: textclean.Line(form.Get("find"), maxNameComponent),
		New: textclean.Line(form.Get("new"), storage.MaxNameLength), Problem: problem,
	}
	list := slices.DeleteFunc(filterFolders(all, page.Find), func(f folder) bool { return f.NoMail || f.Name == form.Get("folder") })
	page.Folders = list[:min(len(list), maxSidebarFolders)]
	page.Omitted = len(list) - len(page.Folders)
	return v.show("move", v.lang.T("Move"), "", page)
}
