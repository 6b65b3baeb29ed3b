package webmail

import (
	"testing"

	"github.com/covey-mail/covey"
)

func TestLocalPath(t *testing.T) {
	for given, want := range map[string]string{
		"/?folder=Sent": "/?folder=Sent", "/write": "/write", "": "/", "//evil.example": "/", "/\\evil.example": "/", "https://evil.example/": "/",
		"javascript:alert(1)": "/", "/a\r\nSet-Cookie: x": "/", "/\tx": "/", "x": "/", "/%": "/",
	} {
		if got := localPath(given); got != want {
			t.Errorf("%q becomes %q, want %q", given, got, want)
		}
	}
}

// orNil makes no error one of a kind that no test wants.
func orNil(err error) error {
	if err == nil {
		return covey.Loop
	}
	return err
}
