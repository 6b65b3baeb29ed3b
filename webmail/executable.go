package webmail

import (
	"github.com/covey-mail/covey/internal/risky"
	"github.com/covey-mail/covey/webmail/display"
)

// maxNamedExecutables is the number of files that the warning lists.
const maxNamedExecutables = 10

// An executableWarning is the data for the page that precedes the download of a program.
type executableWarning struct {
	Names          []string
	More           int
	Archive        bool // the download is a zip file of all attachments
	Download, Back string
}

// isExecutable judges a file by the name under which it is saved, which has no characters that
// could disguise its extension.
func isExecutable(f display.File) bool { return risky.Attachment(f.Name, f.Part.Media) }

// executableWarning returns the warning for a download of the files. It returns nil if none is
// executable, or if the request comes from the warning's own link.
func (v readHandler) executableWarning(files ...display.File) *executableWarning {
	// The sender does not know this value, so a link in the message cannot skip the warning.
	token := v.session.Key()[:8]
	if v.r.FormValue("confirmed") == token {
		return nil
	}
	var names []string
	for _, f := range files {
		if isExecutable(f) {
			names = append(names, f.Name)
		}
	}
	if names == nil {
		return nil
	}
	shown := min(len(names), maxNamedExecutables)
	return &executableWarning{
		Names: names[:shown], More: len(names) - shown, Archive: v.r.URL.Path == "/files",
		Download: v.messageLink(v.r.URL.Path, "n", v.r.FormValue("n"), "confirmed", token), Back: v.messageLink("/message") + "#now",
	}
}

func (v readHandler) showExecutableWarning(w *executableWarning) error {
	if err := v.reserve(pageMemory); err != nil { // a download reserves less than a page
		return err
	}
	return v.show("executable", v.lang.T("Download a program?"), v.r.FormValue("folder"), w)
}
