package display

import (
	"io"

	"github.com/covey-mail/covey/internal/message"
)

// Entire writes the complete text of a message as UTF-8, with HTML markup removed. It streams, so
// unlike Frame and Inline it has no size limit. It returns only errors from dst and src.
func Entire(dst io.Writer, s *Shown, src message.Source) error {
	for _, l := range s.Body {
		if isImageType(l.Part.Media) {
			continue
		}
		r, err := l.Open(src)
		if err == nil {
			_, err = io.Copy(dst, l.Part.ReadableText(r))
		}
		if err == nil {
			_, err = io.WriteString(dst, "\n")
		}
		if err != nil {
			return err
		}
	}
	return nil
}
