package display

import (
	"archive/zip"
	"cmp"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/message"
)

// ArchiveOf describes the zip file that Archive writes, for use with Attachment. The file is named
// after the subject.
func ArchiveOf(s *Shown) File {
	name := safeName(s.Header.SubjectText())
	name = cmp.Or(name, "attachments")
	return File{Leaf: Leaf{Part: &message.Part{Media: "application/zip"}}, Name: truncateName(name+".zip", maxName)}
}

// Archive writes all attachments of a message as a zip file, using the file names in s. It does not
// compress them, because most are compressed already and the CPU time would delay other requests.
// It fails only if reading src or writing dst fails.
func Archive(dst io.Writer, s *Shown, src message.Source, at time.Time) error {
	z := zip.NewWriter(dst)
	buf := make([]byte, 32<<10)
	for _, f := range slices.Concat(s.Files, s.Invitations) {
		w, err := z.CreateHeader(&zip.FileHeader{Name: f.Name, Method: zip.Store, Modified: at})
		if err != nil {
			return err
		}
		r, err := f.Open(src)
		if err != nil {
			return err
		}
		if _, err := io.CopyBuffer(w, r, buf); err != nil {
			return err
		}
	}
	return z.Close()
}
