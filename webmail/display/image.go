package display

import (
	"bufio"
	"encoding/base64"
	"io"
	"net/url"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// noPicture stands for a picture that is not shown: the browser keeps its place and writes what the
// sender has as its text.
const noPicture = "data:,"

// clearPicture stands for one without a text: nothing is to be seen there.
const clearPicture = "data:image/gif;base64,R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7"

// PictureStart is how much of a file Picture has to see.
const PictureStart = 16

// MayPreview reports whether the file says that it is a picture. Picture looks whether it is one.
func (f *File) MayPreview() bool { return isPicture(f.Part.Media) }

// pictureType returns the media type of a picture that any browser can show and that can hold nothing
// else, by its first octets. It is empty for all others, whatever the sender calls them.
func pictureType(b []byte) string {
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

// isPicture reports whether a part may hold such a picture, by its media type.
func isPicture(media string) bool {
	switch media {
	case "image/png", "image/x-png", "image/jpeg", "image/jpg", "image/pjpeg", "image/gif", "image/webp":
		return true
	}
	return false
}

// image writes the current tag, an img.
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
	instead := noPicture
	if strings.TrimSpace(c.value("alt")) == "" {
		instead = clearPicture
	}
	c.w.WriteString(`<img src="`)
	switch {
	case src != "" && c.picture(name):
	case remote:
		if c.report.Remote++; c.o.Remote {
			escape(c.w, "https://"+rest)
		} else {
			c.w.WriteString(instead)
		}
	case scheme == "data" && isPictureURL(src):
		escape(c.w, src)
	default:
		c.w.WriteString(instead)
	}
	c.w.WriteByte('"')
	c.writeAttributes("img")
}

// invisible reports whether a picture is there to be fetched, not to be seen. One with a class may be
// hidden on wide screens only.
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

// isPictureURL reports whether a data: URL (RFC 2397) has a picture in base64.
func isPictureURL(s string) bool {
	head, data, _ := strings.Cut(s[len("data:"):], ",")
	media, ok := strings.CutSuffix(strings.ToLower(head), ";base64")
	return ok && isPicture(media) && !strings.ContainsFunc(data, func(r rune) bool {
		return !('a' <= r|0x20 && r|0x20 <= 'z' || '0' <= r && r <= '9' || r == '+' || r == '/' || r == '=' || r == ' ')
	})
}

// writePicture writes a leaf as a data: URL, if it is a picture and has at most room octets. It returns
// how many it had, 0 if nothing was written.
func writePicture(w *bufio.Writer, l Leaf, src message.Source, room int64) (int64, error) {
	if size := l.size(); size == 0 || size > room {
		return 0, nil
	}
	r, err := l.Open(src)
	if err != nil {
		return 0, err
	}
	b := bufio.NewReader(r)
	start, err := b.Peek(PictureStart)
	media := pictureType(start)
	if err != nil || media == "" {
		if err == io.EOF {
			err = nil
		}
		return 0, err
	}
	w.WriteString("data:" + media + ";base64,")
	enc := base64.NewEncoder(base64.StdEncoding, w)
	n, err := io.Copy(enc, io.LimitReader(b, min(room, l.Part.BodySize)))
	if err == nil {
		err = enc.Close()
	}
	return n, err
}
