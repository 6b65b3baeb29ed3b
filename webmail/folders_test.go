package webmail

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

func TestFoldersInOrder(t *testing.T) {
	var all []string
	for _, f := range sidebarFolders(nil, boxesNamed("Archive", "Archive/2024", "Drafts", "INBOX", "INBOX/x", "Trash", "Trash/a", "B", "B/d", "a", "a b", "a/c", "b", "c", "Ärzte"), "a") {
		all = append(all, f.Name)
	}
	if got := strings.Join(all, ","); got != "INBOX,INBOX/x,Drafts,Archive,Archive/2024,Trash,Trash/a,a,a/c,a b,Ärzte,B,B/d,b,c" {
		t.Errorf("%s", got)
	}
}

// Of very many folders, a page shows those that one can open, with what is below the open one.
func TestFoldersAreFolded(t *testing.T) {
	names := []string{"INBOX", "Lists", "Lists/go", "Lists/go/2025", "Work", "Work/new", "Work/old"}
	for i := range maxSidebarFolders {
		names = append(names, fmt.Sprintf("Work/old/%d", i))
	}
	all := boxesNamed(names...)
	all[1].NoSelect = true
	all[5].Unseen = 1
	for here, want := range map[string]string{
		"":              "INBOX, Lists, Lists/go, Work, Work/new",
		"Lists/go":      "INBOX, Lists, Lists/go, Lists/go/2025, Work, Work/new",
		"Lists/go/2025": "INBOX, Lists, Lists/go, Lists/go/2025, Work, Work/new",
		"Work":          "INBOX, Lists, Lists/go, Work, Work/new, Work/old",
	} {
		var shown []string
		for _, f := range (pageData{Folders: sidebarFolders(nil, all, here)}).VisibleFolders() {
			shown = append(shown, f.Name)
		}
		if got := strings.Join(shown, ", "); got != want {
			t.Errorf("with %q open: %s, want %s", here, got, want)
		}
	}
	if few := sidebarFolders(nil, all[:maxSidebarFolders], ""); len(pageData{Folders: few}.VisibleFolders()) != len(few) {
		t.Error("a few folders are folded")
	}
}

func boxesNamed(names ...string) (all []mailbox.Folder) {
	for _, name := range names {
		all = append(all, mailbox.Folder{Mailbox: storage.Mailbox{Name: name}, Exists: true})
	}
	return all
}
