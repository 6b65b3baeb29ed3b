package display

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// blockedImage replaces a blocked image. The browser shows the alt text, and frameStyle keeps the size.
const blockedImage = "data:,"

// transparentImage replaces a blocked image without alt text, if its proportions are unknown. It has no
// height and therefore no aspect ratio. A single pixel would be scaled to a square as wide as the image.
const transparentImage = "data:image/svg+xml,%3Csvg%20xmlns='http://www.w3.org/2000/svg'%20width='1'%20height='0'/%3E"

// PictureStart is the number of leading bytes that the Picture function needs to identify an image.
const PictureStart = 16

// MayPreview reports whether the file's declared media type is an image type. Picture checks the
// actual content.
func (f *File) MayPreview() bool { return isImageType(f.Part.Media) }

// sniffImageType detects an image format from its first bytes and returns the media type. It
// recognizes only formats that every browser supports and that cannot contain scripts, and returns
// "" for anything else.
func sniffImageType(b []byte) string {
	s := string(b[:min(len(b), PictureStart)])
	switch {
	case strings.HasPrefix(s, "\x89PNG\r\n\x1a\n"):
		return "image/png"
	case strings.HasPrefix(s, "\xff\xd8\xff"):
		return "image/jpeg"
	case strings.HasPrefix(s, "GIF87a"), strings.HasPrefix(s, "GIF89a"):
		return "image/gif"
	case strings.HasPrefix(s, "RIFF") && len(s) >= 12 && s[8:12] == "WEBP":
		return "image/webp"
	}
	return ""
}

// isImageType reports whether a media type is one of the formats that sniffImageType recognizes.
func isImageType(media string) bool {
	switch media {
	case "image/png", "image/x-png", "image/jpeg", "image/jpg", "image/pjpeg", "image/gif", "image/webp":
		return true
	}
	return false
}

// image writes the current img tag.
func (c *cleaner) image() {
	src := withoutControls(c.value("src"))
	scheme, rest, _ := strings.Cut(src, ":")
	scheme = strings.ToLower(scheme)
	if strings.HasPrefix(src, "//") {
		scheme, rest = "https", src
	}
	name := src
	if scheme == "cid" {
		if id, err := url.PathUnescape(rest); err == nil { // RFC 2392 section 2
			name = "cid:" + id
		}
	}
	rest = strings.TrimLeft(rest, `/\`)
	remote := (scheme == "http" || scheme == "https") && rest != ""
	if remote && c.invisible() {
		c.report.Pixels++
		return
	}
	placeholder := blockedImage
	if strings.TrimSpace(c.value("alt")) == "" {
		placeholder = c.emptyImage()
	}
	c.w.WriteString(`<img src="`)
	switch {
	case src != "" && c.writeImageURL(name):
	case remote:
		if c.report.Remote++; c.o.Remote {
			escape(c.w, "https://"+rest)
		} else {
			c.w.WriteString(placeholder)
		}
	case scheme == "data" && isImageDataURL(src):
		escape(c.w, src)
	default:
		c.w.WriteString(placeholder)
	}
	c.w.WriteByte('"')
	c.writeAttributes("img")
}

// emptyImage returns the URL of a transparent image with the proportions that the current tag declares.
func (c *cleaner) emptyImage() string {
	width, werr := strconv.ParseUint(strings.TrimSuffix(strings.TrimSpace(c.value("width")), "px"), 10, 16)
	height, herr := strconv.ParseUint(strings.TrimSuffix(strings.TrimSpace(c.value("height")), "px"), 10, 16)
	if werr != nil || herr != nil || width == 0 || height == 0 {
		return transparentImage
	}
	return fmt.Sprintf("data:image/svg+xml,%%3Csvg%%20xmlns='http://www.w3.org/2000/svg'%%20width='%d'%%20height='%d'/%%3E", width, height)
}

// invisible reports whether the current image looks like a tracking pixel. A hidden image that has
// a class attribute does not count, because a style sheet may show it on narrow screens.
func (c *cleaner) invisible() bool {
	style := ";" + declarations(c.value("style"), false) + ";"
	if c.value("class") == "" && strings.Contains(style, ";display:none") {
		return true
	}
	for _, side := range [...]string{"width", "height"} {
		switch strings.TrimSuffix(strings.TrimSpace(c.value(side)), "px") {
		case "0", "1":
		default:
			if !strings.Contains(style, ";"+side+":1px") && !strings.Contains(style, ";"+side+":0") {
				return false
			}
		}
	}
	return true
}

// isImageDataURL reports whether a data: URL (RFC 2397) holds a base64-encoded image.
func isImageDataURL(s string) bool {
	head, data, _ := strings.Cut(s[len("data:"):], ",")
	media, ok := strings.CutSuffix(strings.ToLower(head), ";base64")
	return ok && isImageType(media) && !strings.ContainsFunc(data, func(r rune) bool {
		return !('a' <= r|0x20 && r|0x20 <= 'z' || '0' <= r && r <= '9' || r == '+' || r == '/' || r == '=' || r == ' ')
	})
}

// writeImage writes a part as a data: URL if it is an image of at most limit bytes. It returns
// the image's size, or 0 if it wrote nothing.
func writeImage(w *bufio.Writer, l Leaf, src message.Source, limit int64) (int64, error) {
	if size := l.size(); size == 0 || size > limit {
		return 0, nil
	}
	r, err := l.Open(src)
	if err != nil {
		return 0, err
	}
	b := bufio.NewReader(r)
	start, err := b.Peek(PictureStart)
	media := sniffImageType(start)
	if err != nil || media == "" {
		if err == io.EOF {
			err = nil
		}
		return 0, err
	}
	w.WriteString("data:" + media + ";base64,")
	enc := base64.NewEncoder(base64.StdEncoding, w)
	n, err := io.Copy(enc, io.LimitReader(b, min(limit, l.Part.BodySize)))
	if err == nil {
		err = enc.Close()
	}
	return n, err
}
