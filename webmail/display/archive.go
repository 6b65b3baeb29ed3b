package display

import (
	"archive/zip"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/message"
)

// ArchiveOf returns the file that Archive writes, for the headers that it goes out with. It is named after
// the message.
func ArchiveOf(s *Shown) File {
	name := safeName(s.Header.SubjectText())
	if name == "" {
		name = "attachments"
	}
	return File{Leaf: Leaf{Part: &message.Part{Media: "application/zip"}}, Name: cutName(name+".zip", maxName)}
}

// Archive writes all files of a message into one, as a zip file, with the names that they have in s. They
// are not made smaller: most have been already, and it would keep others waiting. Errors are those of dst
// and src.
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
