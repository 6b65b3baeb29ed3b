package webmail

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

const newsletterWithOpeningLine = `From: Garden Shop <news@garden.example>
Subject: Spring offers
Content-Type: multipart/alternative; boundary=b

--b
Content-Type: text/plain; charset=utf-8

Last year's catalog is out.
--b
Content-Type: text/html; charset=utf-8

<div style="display:none">Half price this week&zwnj;&nbsp;&zwnj;&nbsp;</div>
<table><tr><td><a href="https://garden.example/web">View in browser</a></td></tr>
<tr><td><p>Tulips are in.</p></td></tr></table>
--b--
`

func TestRowPreviewComesFromTheShownPart(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", newsletterWithOpeningLine)
	s.keep("INBOX", "From: Parcels <track@post.example>\nSubject: On its way\n\nParcels\n"+strings.Repeat("_", 300)+"\nIt arrives today.\n")
	s.shows("/", ">Half price this week Tulips are in.<", "-catalog", ">Parcels It arrives today.<")
}

func TestPlainMailIsNotReadForItsPreview(t *testing.T) {
	for text, want := range map[string]bool{
		"Subject: Lunch\n\nHi Ann,\n\nare you free at noon?\n\n-- \nBob\n": false,
		"Subject: Lunch\n\nThe menu: https://inn.example/menu\n":           true,
		newsletterWithOpeningLine:                                          true,
	} {
		sum, err := message.Parse(strings.NewReader(strings.ReplaceAll(text, "\n", "\r\n")))
		if err != nil {
			t.Fatal(err)
		}
		if got := previewKeyOf(&storage.Message{Body: 1}, sum) != (previewKey{}); got != want {
			t.Errorf("%q is read: %v, want %v", text, got, want)
		}
	}
}
