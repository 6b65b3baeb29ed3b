package webmail

import (
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey/storage"
)

// commonFolderNames are what mail programs call folders that nobody has marked for them: those of Outlook, of Apple, and of older
// webmail, in English, German and French. They are in lower case.
var commonFolderNames = map[string]storage.SpecialUse{
	"sent items": storage.Sent, "sent messages": storage.Sent, "sent mail": storage.Sent, "sent-mail": storage.Sent, "sentmail": storage.Sent,
	"gesendet": storage.Sent, "gesendete elemente": storage.Sent, "gesendete objekte": storage.Sent, "gesendete nachrichten": storage.Sent,
	"envoyés": storage.Sent, "éléments envoyés": storage.Sent, "messages envoyés": storage.Sent, "objets envoyés": storage.Sent,

	"spam": storage.Junk, "junk e-mail": storage.Junk, "junk email": storage.Junk, "junk mail": storage.Junk, "bulk mail": storage.Junk,
	"junk-e-mail": storage.Junk, "spamverdacht": storage.Junk, "courrier indésirable": storage.Junk, "indésirables": storage.Junk,

	"deleted items": storage.Trash, "deleted messages": storage.Trash,
	"papierkorb": storage.Trash, "gelöschte elemente": storage.Trash, "gelöschte objekte": storage.Trash, "gelöschte nachrichten": storage.Trash,
	"corbeille": storage.Trash, "éléments supprimés": storage.Trash, "messages supprimés": storage.Trash,
}

// guessUse returns what a folder is for, or what it seems to be for by its name. That is good for how its mail is shown, and for
// nothing else: some people keep letters in Deleted Items. What is deleted for good, and where mail goes, useOf tells.
func guessUse(box *storage.Mailbox) storage.SpecialUse {
	if use := useOf(box); use != storage.NoUse {
		return use
	}
	name := strings.TrimPrefix(box.Name, storage.Inbox+"/") // many servers have them there
	return commonFolderNames[strings.ToLower(norm.NFC.String(name))]
}
