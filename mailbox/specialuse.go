package mailbox

import (
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey/storage"
)

// UseOf returns the special use of a folder (RFC 6154). A folder without a special-use attribute
// has the use of the default folder with the same name, if any.
func UseOf(box *storage.Mailbox) storage.SpecialUse {
	if box.Use != storage.NoUse {
		return box.Use
	}
	for _, d := range storage.DefaultFolders() {
		if box.Name == d.Name {
			return d.Use
		}
	}
	return storage.NoUse
}

// NameFor returns the name of the folder to use for a purpose: the default folder if it exists,
// otherwise a folder with that special use, otherwise the default name.
func NameFor(folders []Folder, use storage.SpecialUse) string {
	name := ""
	for _, d := range storage.DefaultFolders() {
		if d.Use == use {
			name = d.Name
		}
	}
	if slices.ContainsFunc(folders, func(f Folder) bool { return f.Exists && f.Name == name }) {
		return name
	}
	for _, f := range folders {
		if f.Use == use && f.Exists && !f.NoSelect {
			return f.Name
		}
	}
	return name
}

// LikelyUse is like UseOf, but also guesses from the folder names that common mail clients create. Use
// it only to decide how mail is displayed, never where it goes or whether it is permanently deleted:
// some people keep mail in "Deleted Items".
func LikelyUse(box *storage.Mailbox) storage.SpecialUse {
	if use := UseOf(box); use != storage.NoUse {
		return use
	}
	name := strings.TrimPrefix(box.Name, storage.Inbox+"/") // many servers put all folders under INBOX
	return commonNames[strings.ToLower(norm.NFC.String(name))]
}

// IsTrashOrJunk reports whether a folder is, or appears to be, the Trash or Spam folder.
func IsTrashOrJunk(box *storage.Mailbox) bool {
	use := LikelyUse(box)
	return use == storage.Trash || use == storage.Junk
}

// commonNames lists, in lower case, the folder names used by Outlook, Apple Mail and older webmail
// systems in English, German and French.
var commonNames = map[string]storage.SpecialUse{
	"sent items": storage.Sent, "sent messages": storage.Sent, "sent mail": storage.Sent, "sent-mail": storage.Sent, "sentmail": storage.Sent,
	"gesendet": storage.Sent, "gesendete elemente": storage.Sent, "gesendete objekte": storage.Sent, "gesendete nachrichten": storage.Sent,
	"envoyés": storage.Sent, "éléments envoyés": storage.Sent, "messages envoyés": storage.Sent, "objets envoyés": storage.Sent,

	"spam": storage.Junk, "junk e-mail": storage.Junk, "junk email": storage.Junk, "junk mail": storage.Junk, "bulk mail": storage.Junk,
	"junk-e-mail": storage.Junk, "spamverdacht": storage.Junk, "courrier indésirable": storage.Junk, "indésirables": storage.Junk,

	"deleted items": storage.Trash, "deleted messages": storage.Trash,
	"papierkorb": storage.Trash, "gelöschte elemente": storage.Trash, "gelöschte objekte": storage.Trash, "gelöschte nachrichten": storage.Trash,
	"corbeille": storage.Trash, "éléments supprimés": storage.Trash, "messages supprimés": storage.Trash,
}
