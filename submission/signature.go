package submission

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/webmail/display"
)

// A formatted signature is stored with its images as data: URLs, which many mail clients do not show.
// In a message, each image gets a Content-ID that is derived from its content, and becomes an inline
// part when the draft is stored. The browser therefore never has to upload it.

// MaxSignatureImages limits the total size, in bytes, of the images in a signature.
const MaxSignatureImages = 64 << 10

const logoIDSuffix = "@logo.invalid"

var (
	errLogoTooLarge = userError(covey.TooBig, "The images in a signature can be at most %d KB in total.", MaxSignatureImages>>10)
	errBadLogo      = userError(covey.Invalid, "An image in the signature is corrupt. Remove it and add it again.")
	errLogoGone     = userError(covey.Invalid, "Not sent: a signature's logo is no longer available. Delete that signature from the message, or switch to plain text, and send it again.")

	dataImage = regexp.MustCompile(`<img src="(?i:data):[^",]*,([^"]*)"`) // in sanitized HTML

	// signaturePadding matches a separator line at the start, which the editor adds where it belongs,
	// and empty lines at the end.
	signaturePadding = regexp.MustCompile(`^<div>--[ \x{a0}]*</div>|(<div><br></div>)+$`)
)

// CleanSignature sanitizes a signature from an editor, and returns it as plain text and as HTML. The
// HTML is empty if the signature has no formatting. If the images exceed the limit, the results are
// valid in addition to the error, so that they can be shown again.
func CleanSignature(source string) (text, rich string, err error) {
	rich, cut := display.CleanRich(textclean.Lines(source), display.RichOptions{Max: MaxHTML, Image: func(string) string { return "" }})
	text, rich = editorText(rich), signaturePadding.ReplaceAllString(rich, "")
	if cut {
		return text, "", userError(covey.TooBig, "This signature is too large.")
	}
	if !isFormatted(rich) {
		return text, "", nil
	}
	size := 0
	for _, m := range dataImage.FindAllStringSubmatch(rich, -1) {
		data, err := base64.StdEncoding.DecodeString(m[1])
		if err != nil {
			return text, rich, errBadLogo
		}
		size += len(data)
	}
	if size > MaxSignatureImages {
		err = errLogoTooLarge
	}
	return text, rich, err
}

// SignatureHTML returns the HTML from CleanSignature as a single block for use in a message.
func SignatureHTML(rich string) string {
	return "<div>" + dataImage.ReplaceAllStringFunc(rich, func(tag string) string {
		_, encoded, _ := strings.Cut(strings.TrimSuffix(tag, `"`), ",")
		return `<img src="` + cidURL(logoID(encoded)) + `"`
	}) + "</div>"
}

func logoID(encoded string) string {
	sum := sha256.Sum256([]byte(encoded))
	return hex.EncodeToString(sum[:16]) + logoIDSuffix
}

// lacksLogo reports whether the HTML refers to a signature's image that is not among the images.
// This happens if the signature is changed before the draft is first stored.
func lacksLogo(rich string, images []File) bool {
	return slices.ContainsFunc(imageIDs(rich), func(id string) bool {
		return strings.HasSuffix(id, logoIDSuffix) && !slices.ContainsFunc(images, func(f File) bool { return f.ContentID == id })
	})
}

// logos returns the images of the account's signatures that have one of the given Content-IDs, and
// the remaining IDs.
func (s *Session) logos(ctx context.Context, ids []string) (list []File, rest []string, err error) {
	if s.user.Signatures == nil || !slices.ContainsFunc(ids, func(id string) bool { return strings.HasSuffix(id, logoIDSuffix) }) {
		return nil, ids, nil
	}
	signatures, err := s.user.Signatures(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, rich := range signatures {
		for _, m := range dataImage.FindAllStringSubmatch(rich, -1) {
			i := slices.Index(ids, logoID(m[1]))
			if i < 0 {
				continue
			}
			data, _ := base64.StdEncoding.DecodeString(m[1]) // CleanSignature has checked it
			media := display.ImageType(data)
			list = append(list, File{Name: "logo." + strings.TrimPrefix(media, "image/"), Media: media, ContentID: ids[i], Content: bytes.NewReader(data)})
			ids = slices.Delete(ids, i, i+1)
		}
	}
	slices.SortFunc(list, func(a, b File) int { return strings.Compare(a.ContentID, b.ContentID) }) // a retry must produce the same bytes
	return list, ids, nil
}
