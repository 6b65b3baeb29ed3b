package webmail

import (
	"bytes"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/covey-mail/covey/submission"
)

// Sending the same request again cannot help, so the status must not invite a retry.
func TestMessageLimitsAreClientErrors(t *testing.T) {
	s := newSite(t)
	for _, x := range []struct{ field, value, want string }{
		{"html", strings.Repeat("x", submission.MaxHTML+1), "at most 512 KB"},
		{"text", strings.Repeat("x", maxForm+1), "at most 2 MB"},
		{"to", strings.Repeat("x", submission.MaxAddressField+1), "too many addresses"},
	} {
		for _, path := range []string{"/send", "/save"} {
			var body bytes.Buffer
			form := multipart.NewWriter(&body)
			_ = form.WriteField("id", submission.NewID()) // into memory
			_ = form.WriteField(x.field, x.value)
			_ = form.Close()
			w := httptest.NewRecorder()
			s.serve(w, "POST", path, form.FormDataContentType(), &body)
			if w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), x.want) {
				t.Errorf("%s with a long %s: status %d, want 413 and %q", path, x.field, w.Code, x.want)
			}
		}
	}
}

// Leaving the editor for another kind of forward would lose what was typed.
func TestForwardAsAttachmentIsChosenOnTheMessage(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: x\n\ntext\n")
	s.shows("/message?folder=INBOX&uid=1", "Forward as attachment")
	s.shows("/write?answer=forward&folder=INBOX&uid=1", "Fwd: x", "-answer=attachment")
}
