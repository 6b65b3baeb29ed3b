package webmail

import (
	"archive/zip"
	"cmp"
	"compress/flate"
	"errors"
	"io"
	"mime"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/migrate/mbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

const (
	exportPath        = "/settings/export/download"
	maxAccountExports = 2 // concurrent downloads of whole folders, which can keep a processor busy for hours
)

// incompleteNotice ends an mbox whose download failed. Aborting the response is not enough behind a
// proxy that speaks HTTP/1.0, where it looks like the normal end.
func incompleteNotice(lang *i18n.Language) string {
	subject := mime.QEncoding.Encode("utf-8", lang.T("This download is incomplete"))
	text := lang.T("The server could not read all of the folder. Messages are missing from this file. Download it again.")
	return "Subject: " + subject + "\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n" +
		"Content-Transfer-Encoding: 8bit\r\n\r\n" + text + "\r\n"
}

// An exportHandler lets users download their mail.
type exportHandler struct{ *request }

type exportChoice struct {
	Name, Label string
	Bytes       int64
}

type exportPage struct {
	Folders []exportChoice // those that have mail
	All     exportChoice
}

func (v exportHandler) showExport() error {
	all, err := v.mailboxes()
	if err != nil {
		return err
	}
	var page exportPage
	for _, f := range rankFolders(all) {
		if f.Messages == 0 {
			continue
		}
		label := f.Name
		if !strings.Contains(label, "/") {
			label = labelOf(v.lang, label)
		}
		page.Folders = append(page.Folders, exportChoice{f.Name, label, f.Bytes})
		page.All.Bytes += f.Bytes
	}
	return v.showSettings("settings-export", page)
}

// download streams one folder as an mbox file, or all folders as a ZIP file of them.
func (v exportHandler) download() error {
	release, ok := v.s.exportLimiter.Acquire(v.r.Context(), v.account.ID)
	if !ok {
		return userError{Status: http.StatusTooManyRequests, Text: v.lang.T("Your mail is already being downloaded. Wait for that to finish, then try again.")}
	}
	defer release()
	all, err := v.mailboxes()
	if err != nil {
		return err
	}
	only := v.r.FormValue("folder")
	folders := slices.DeleteFunc(slices.Clone(all), func(f mailbox.Folder) bool { return !f.Exists || f.NoSelect || only != "" && f.Name != only })
	name, media := v.account.Address.String()+".zip", "application/zip"
	if only != "" {
		if len(folders) == 0 {
			return covey.Errorf(covey.NotFound, "folder %q", only)
		}
		name, _ = new(mbox.FileNames).Next(only)
		name, media = path.Base(name), "application/mbox"
	}
	display.Attachment(v.w.Header(), display.File{Name: name, Leaf: display.Leaf{Part: &message.Part{Media: media}}})
	v.w.Header().Set("X-Accel-Buffering", "no") // keeps nginx from spooling gigabytes to its disk
	if v.r.Method == http.MethodHead {
		return nil
	}
	if only != "" {
		err = v.writeFolder(v.w, folders[0])
	} else {
		err = v.writeArchive(folders)
	}
	if err != nil {
		if v.r.Context().Err() == nil {
			v.s.log.Warn("mail download failed", "account", v.account.Address.String(), "err", err)
		}
		_ = http.NewResponseController(v.w).Flush() // so that the browser does not repeat the request
		panic(http.ErrAbortHandler)                 // a truncated file must not look complete
	}
	return nil
}

// writeArchive leaves the archive without its index after an error, so that no program opens it.
func (v exportHandler) writeArchive(folders []mailbox.Folder) error {
	archive := zip.NewWriter(v.w)
	compressor, err := flate.NewWriter(nil, flate.BestSpeed)
	if err != nil {
		return err
	}
	archive.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) {
		compressor.Reset(w)
		return compressor, nil
	})
	var names mbox.FileNames
	for _, f := range folders {
		if f.ID == 0 {
			continue // a default folder that was never used
		}
		header := &zip.FileHeader{Method: zip.Deflate, Modified: v.s.cfg.Now()}
		header.Name, _ = names.Next(f.Name)
		header.SetMode(0o600)
		w, err := archive.CreateHeader(header)
		if err == nil {
			err = v.writeFolder(w, f)
		}
		if err != nil {
			return err
		}
	}
	return archive.Close()
}

func (v exportHandler) writeFolder(out io.Writer, f mailbox.Folder) error {
	if f.ID == 0 {
		return nil
	}
	w := mbox.NewWriter(out)
	err := v.writeMessages(w, f.Name)
	if err != nil && w.Flush() == nil {
		_, _ = io.WriteString(out, "\n\n") // the caller aborts the response anyway
		_ = w.Add(v.s.cfg.Now(), covey.Flags{}, strings.NewReader(incompleteNotice(v.lang)))
	}
	return cmp.Or(err, w.Flush())
}

func (v exportHandler) writeMessages(w *mbox.Writer, folder string) error {
	ctx := v.r.Context()
	view, err := v.mail.Open(ctx, folder)
	if err != nil {
		return err
	}
	defer view.Close()
	return view.Messages(ctx, storage.Query{}, func(m *storage.Message) error {
		content, err := view.Content(ctx, m)
		if errors.Is(err, covey.NotFound) {
			return nil // deleted meanwhile
		} else if err != nil {
			return err
		}
		return w.Add(m.Date, m.Flags, io.NewSectionReader(content, 0, m.Size))
	})
}
