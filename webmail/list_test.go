package webmail

import (
	"testing"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/service/mailquery"
)

// Files are told from what else a message is made of, also where their program does not say
// that they are attached.
func TestHasFiles(t *testing.T) {
	part := func(media string, rare *message.Rare) *message.Part { return &message.Part{Media: media, Rare: rare} }
	for _, tt := range []struct {
		part *message.Part
		want bool
	}{
		{part("text/plain", nil), false},
		{part("text/plain", &message.Rare{Disposition: "attachment"}), true},
		{part("application/pdf", &message.Rare{Disposition: "inline", ID: "<a@b>"}), true},
		{part("application/pdf", nil), true},
		{part("application/pkcs7-signature", nil), false},
		{part("image/png", &message.Rare{ID: "<a@b>"}), false},
		{part("image/png", nil), true},
	} {
		whole := &message.Part{Media: "multipart/mixed", Parts: []*message.Part{part("text/html", nil), tt.part}}
		if mailquery.HasFiles(whole, 0) != tt.want {
			t.Errorf("%s, %+v: want %v", tt.part.Media, tt.part.Rare, tt.want)
		}
	}
}
