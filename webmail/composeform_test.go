package webmail

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/covey-mail/covey/submission"
)

// A form that breaks off is not taken for one with fewer files.
func TestFormBreaksOff(t *testing.T) {
	field := "--x\r\nContent-Disposition: form-data; name=\"id\"\r\n\r\n" + submission.NewID() + "\r\n"
	file := "--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\nA\r\n"
	for text, want := range map[string]bool{field + "--x--\r\n": true, field + file + "--x--": true, field: false, field + file: false} {
		r := httptest.NewRequestWithContext(t.Context(), "POST", "/save", strings.NewReader(text))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=x")
		v := &request{s: newSite(t).Server, w: httptest.NewRecorder(), r: r}
		f, err := v.drafts().readComposeForm()
		if err == nil {
			err = f.files(func(e submission.File) error { _, err := io.Copy(io.Discard, e.Content); return err })
		}
		if (err == nil) != want {
			t.Errorf("%q: error %v", text, err)
		}
	}
}
