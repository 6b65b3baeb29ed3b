package submission

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"
)

func logoTag(size int) string {
	const magic = "\x89PNG\r\n\x1a\n"
	return `<img src="data:image/png;base64,` + base64.StdEncoding.EncodeToString([]byte(magic+strings.Repeat("x", size-len(magic)))) + `" alt="">`
}

func TestCleanSignature(t *testing.T) {
	half := logoTag(MaxSignatureImages / 2)
	for _, tt := range []struct {
		source, text, rich string
		err                error
	}{
		{"<div><br></div>", "", "", nil},
		{"<div>Ann</div><div>Sales</div>", "Ann\nSales", "", nil},
		{"<div>--\u00a0</div><div><b onclick=x>Ann</b></div><div><br></div>", "-- \nAnn", "<div><b>Ann</b></div>", nil},
		{`Ann<img src="https://a.example/x"><img src="cid:x"><img src="data:image/svg+xml;base64,AAAA">`, "Ann", "", nil},
		{half + half, "", half + half, nil},
		{half + half + logoTag(20), "", half + half + logoTag(20), errLogoTooLarge},
	} {
		text, rich, err := CleanSignature(tt.source)
		if text != tt.text || rich != tt.rich || !errors.Is(err, tt.err) {
			t.Errorf("%.80q: got %q, %.80q, error %v", tt.source, text, rich, err)
		}
	}
}

// No image of an accepted signature reaches a message as a data: URL.
func FuzzCleanSignature(f *testing.F) {
	f.Add("<b>Ann</b>" + logoTag(20))
	f.Add(strings.Replace(logoTag(60), "data", "DATA", 1))
	f.Add(strings.Replace(logoTag(60), "eHh4", "e= h", 1))
	f.Fuzz(func(t *testing.T, source string) {
		_, rich, err := CleanSignature(source)
		if err != nil {
			return
		}
		for _, tag := range imageTag.FindAllStringSubmatch(SignatureHTML(rich), -1) {
			if !strings.HasSuffix(imageID(tag[1]), logoIDSuffix) {
				t.Errorf("%q has the image %q", source, tag[1])
			}
		}
	})
}
