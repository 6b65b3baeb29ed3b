package webmail

import (
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/textclean"
)

// An account may have thousands of folders, and a page names each of them twice. For that html/template takes much longer
// than for all else, so these lines are written here.

const (
	maxSidebarFolders = 300 // folders that a page has beside it in any case, and as many are on one page for folders
	minSidebarFolders = 100 // that it has of more, unless they have something new
)

// Beside returns the folders that stand beside the page. If there are very many, those below a folder are
// left out until it is open, or they have something new: else each page would be megabytes long. The page for
// folders has the others.
func (v pageData) Beside() []folder {
	if len(v.Folders) <= maxSidebarFolders {
		return v.Folders
	}
	list := v.expandedFolders()
	if len(list) <= maxSidebarFolders {
		return list
	}
	return pickFolders(list)
}

// Bin returns the URL of the page on which the Trash can be emptied.
func (v pageData) Bin() string {
	for _, f := range v.Folders {
		if f.Icon == "trash" { // those with a use come first
			return href("/folders", "folder", f.Name)
		}
	}
	return "/folders"
}

// Left returns how many folders do not stand beside the page.
func (v pageData) Left() int { return len(v.Folders) - len(v.Beside()) }

// pickFolders returns a part of very many folders, in their order: those with a use, the one that is shown with those above it,
// those with something new, and the first of the others.
func pickFolders(list []folder) (some []folder) {
	here := ""
	for i := range list {
		if list[i].Here {
			here = list[i].Name
		}
	}
	kept, n := make([]bool, len(list)), 0
	for _, rule := range []struct {
		most int
		is   func(*folder) bool
	}{
		{maxSidebarFolders, func(f *folder) bool { return f.Icon != "folder" || f.Here || strings.HasPrefix(here, f.Name+"/") }},
		{maxSidebarFolders, func(f *folder) bool { return f.Count > 0 }},
		{minSidebarFolders, func(*folder) bool { return true }},
	} {
		for i := range list {
			if n < rule.most && !kept[i] && rule.is(&list[i]) {
				kept[i] = true
				n++
			}
		}
	}
	for i := range list {
		if kept[i] {
			some = append(some, list[i])
		}
	}
	return some
}

// expandedFolders returns the folders without those that are below one which is not open.
func (v pageData) expandedFolders() []folder {
	here := ""
	for i := range v.Folders {
		if v.Folders[i].Here {
			here = v.Folders[i].Name + "/"
		}
	}
	var list []folder
	shut := "" // what the names begin with that are below the last folder which is not open
	for _, f := range v.Folders {
		if shut != "" && strings.HasPrefix(f.Name, shut) {
			if f.Count > 0 {
				list = append(list, f)
			}
			continue
		}
		list, shut = append(list, f), ""
		if below := f.Name + "/"; !f.NoMail && !strings.HasPrefix(here, below) { // one without mail cannot be opened
			shut = below
		}
	}
	return list
}

// Place returns what the folder is called that is shown; empty: there is none.
func (v pageData) Place() string {
	for i := range v.Folders {
		if v.Folders[i].Here {
			return v.Folders[i].Label
		}
	}
	return ""
}

// List returns the lines of the folders beside the page.
func (v pageData) List() template.HTML {
	var b strings.Builder
	for _, f := range v.Beside() {
		f.writeItem(&b)
	}
	return template.HTML(b.String())
}

func (f *folder) writeItem(b *strings.Builder) {
	label := string(icon(f.Icon)) + "<span>" + template.HTMLEscapeString(f.Label) + "</span>"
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
	counted := "unread"
	if f.Icon == "draft" {
		counted = "drafts"
	}
	b.WriteString(` class="has">` + label + "<b>" + decimal(f.Count) + `<span class="word"> ` + counted + "</span></b></a></li>")
}

// Targets returns folders to which messages of the page can be moved, as options. To others leads the page that asks for
// one; see chooseFolder.
func (v pageData) Targets() template.HTML {
	var b strings.Builder
	list := v.Beside()
	for i := range list {
		if f := &list[i]; !f.NoMail && !f.Here {
			b.WriteString(`<option value="` + template.HTMLEscapeString(f.Name) + `">` + template.HTMLEscapeString(f.Whole()) + "</option>")
		}
	}
	if len(list) < len(v.Folders) {
		b.WriteString(`<option value="">Another folder …</option>`)
	}
	return template.HTML(b.String())
}

// Whole returns what people call a folder that does not stand below the others: its parts may be those of several.
func (f folder) Whole() string {
	if f.Depth > 0 {
		return f.Name
	}
	return f.Label
}

// filterFolders returns the folders with a text in their names. Case and accents make no difference.
func filterFolders(list []folder, text string) (some []folder) {
	text = textclean.Fold(strings.TrimSpace(text))
	for _, f := range list {
		if strings.Contains(textclean.Fold(f.Name), text) || strings.Contains(textclean.Fold(f.Label), text) {
			some = append(some, f)
		}
	}
	return some
}

// A movePage asks to which folder messages are to go.
type movePage struct {
	Fields  []formField // which messages
	Back    string
	Find    string
	Folders []folder
	Left    int // folders that are not shown
}

// A formField is a field of a form that comes back with the next one.
type formField struct{ Name, Value string }

// chooseFolder asks to which folder the messages of a form are to go: it named none. On a phone there is no room for a list of
// them beside the buttons, and some people have thousands.
func (v listHandler) chooseFolder(form url.Values, back string) error {
	all, err := v.sidebar("")
	if err != nil {
		return err
	}
	page := movePage{Back: back, Find: textclean.Line(form.Get("find"), maxLevel)}
	for _, name := range []string{"folder", "box", "uid", "all", "q", "next"} {
		for _, value := range form[name] {
			page.Fields = append(page.Fields, formField{name, value})
		}
	}
	list := slices.DeleteFunc(filterFolders(all, page.Find), func(f folder) bool { return f.NoMail || f.Name == form.Get("folder") })
	page.Folders = list[:min(len(list), maxSidebarFolders)]
	page.Left = len(list) - len(page.Folders)
	return v.show("move", "Move", "", page)
}
