package display

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
)

// maxName limits a file name, in bytes. Most file systems allow 255; the rest is left for prefixes
// added when an archive is unpacked.
const maxName = 180

// extensions maps media types to the extension for a file name that has none.
var extensions = map[string]string{
	"application/gzip": ".gz", "application/ics": ".ics", "application/json": ".json", "application/msword": ".doc",
	"application/pdf": ".pdf", "application/pgp-keys": ".asc", "application/pgp-signature": ".asc", "application/rtf": ".rtf",
	"application/vnd.ms-excel": ".xls", "application/vnd.ms-powerpoint": ".ppt", "application/xml": ".xml", "application/zip": ".zip",
	"application/vnd.openxmlformats-officedocument.presentationml.presentation": ".pptx",
	"application/vnd.openxmlformats-officedocument.spreadsheetml.sheet":         ".xlsx",
	"application/vnd.openxmlformats-officedocument.wordprocessingml.document":   ".docx",
	"audio/mpeg": ".mp3", "audio/mp4": ".m4a", "audio/wav": ".wav", "image/bmp": ".bmp", "image/gif": ".gif", "image/heic": ".heic",
	"image/jpeg": ".jpg", "image/jpg": ".jpg", "image/png": ".png", "image/svg+xml": ".svg", "image/tiff": ".tiff", "image/webp": ".webp",
	"message/delivery-status": ".txt", "message/disposition-notification": ".txt", "message/global": ".eml", "message/rfc822": ".eml",
	"text/calendar": ".ics", "text/css": ".css", "text/csv": ".csv", "text/html": ".html", "text/plain": ".txt", "text/rfc822-headers": ".txt",
	"text/vcard": ".vcf", "text/x-vcard": ".vcf", "text/xml": ".xml", "video/mp4": ".mp4", "video/quicktime": ".mov", "video/webm": ".webm",
}

// reportNames maps the machine-readable parts of reports (RFC 6522) to file names, which senders rarely give them.
var reportNames = map[string]string{
	"message/delivery-status": "delivery-report.txt", "message/global-delivery-status": "delivery-report.txt",
	"message/disposition-notification": "read-receipt.txt", "message/global-disposition-notification": "read-receipt.txt",
	"text/rfc822-headers": "original-headers.txt", "message/global-headers": "original-headers.txt",
	"message/feedback-report": "feedback-report.txt",
}

// filesOf gives each leaf a safe and unique name. The taken map records the names already in use.
func filesOf(leaves []Leaf, taken map[string]int) []File {
	files := make([]File, 0, len(leaves))
	for _, l := range leaves {
		files = append(files, File{Leaf: l, Name: unique(fileName(l), taken), Size: l.size()})
	}
	return files
}

// Original returns the whole message as a file, named like an attached message.
func (s *Shown) Original() File {
	taken := make(map[string]int)
	for _, f := range slices.Concat(s.Files, s.Invitations) {
		unique(f.Name, taken)
	}
	whole := &message.Part{Media: "message/rfc822", BodySize: s.sum.Size, Message: &message.Embedded{Header: *s.Header, Root: s.sum.Root}}
	return filesOf([]Leaf{{Part: whole}}, taken)[0]
}

// MessageFile describes the .eml file of a message with the given subject, for use with Attachment.
func MessageFile(subject string) File {
	name := cmp.Or(safeName(subject), "message")
	return File{Leaf: Leaf{Part: &message.Part{Media: "message/rfc822"}}, Name: truncateName(name+".eml", maxName)}
}

// fileName returns a safe version of the name that the sender gave to a part. An attached message
// without a name is named after its subject, and a part of a report after its purpose.
func fileName(l Leaf) string {
	name, ext := cmp.Or(l.Part.FileName(), reportNames[l.Part.Media]), extensions[l.Part.Media]
	if l.Part.Message != nil {
		if name == "" {
			name = l.Part.Message.Header.SubjectText()
		}
		if !strings.EqualFold(extension(name), ext) {
			name += ext
		}
	}
	if name = safeName(name); name == "" || name == ext[min(1, len(ext)):] {
		name = "attachment"
	}
	if extension(name) == "" {
		name += ext
	}
	return name
}

// extension returns the alphanumeric extension of a file name, including the dot, or "".
func extension(name string) string {
	i := strings.LastIndexByte(name, '.')
	if i < 0 || i == len(name)-1 || len(name)-i > 12 {
		return ""
	}
	for _, c := range []byte(name[i+1:]) {
		if !isDigit(c) && (c|0x20 < 'a' || c|0x20 > 'z') {
			return ""
		}
	}
	return name[i:]
}

// safeName returns a version of name that is valid on any file system. The result is a single path
// element, is not a reserved name, and has no characters that could disguise it. It may be empty.
func safeName(name string) string {
	name = norm.NFC.String(strings.Map(func(r rune) rune {
		switch {
		case strings.ContainsRune(`/\:*?"<>|`, r):
			return '_'
		case r == utf8.RuneError, unicode.IsControl(r):
			return -1
		case unicode.Is(unicode.Cf, r) && r != '\u200c' && r != '\u200d': // bidi controls can disguise "gpj.exe"; some languages need the joiners
			return -1
		case unicode.IsSpace(r):
			return ' '
		}
		return r
	}, name)) // macOS treats NFC and NFD as the same name
	name = strings.TrimLeft(name, ". ")
	name = truncateName(strings.TrimRight(name, ". "), maxName)
	base, _, _ := strings.Cut(name, ".")
	if reserved(strings.TrimRight(base, " ")) {
		name = "_" + name
	}
	return name
}

// truncateName shortens a name to at most limit bytes and keeps its extension.
func truncateName(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	ext := extension(name)
	return strings.TrimRight(textclean.Truncate(name, limit-len(ext)), ". ") + ext
}

// reserved reports whether base is a Windows device name.
func reserved(base string) bool {
	switch base = strings.ToUpper(base); base {
	case "CON", "PRN", "AUX", "NUL", "CONIN$", "CONOUT$":
		return true
	}
	for _, port := range [...]string{"COM", "LPT"} {
		if n, ok := strings.CutPrefix(base, port); ok && utf8.RuneCountInString(n) == 1 && strings.Contains("0123456789¹²³", n) {
			return true
		}
	}
	return false
}

// unique returns name, with a number added if it is already in use. The comparison ignores case, so
// that the files can be unpacked on case-insensitive file systems.
func unique(name string, taken map[string]int) string {
	key := strings.ToLower(name)
	ext := extension(name)
	for n := taken[key]; ; n++ {
		candidate := name
		if n > 0 {
			candidate = strings.TrimSuffix(name, ext) + " (" + strconv.Itoa(n+1) + ")" + ext
		}
		if low := strings.ToLower(candidate); n == 0 || taken[low] == 0 {
			taken[key] = n + 1
			if low != key {
				taken[low] = 1
			}
			return candidate
		}
	}
}
