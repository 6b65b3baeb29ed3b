package unattended

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"regexp"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
)

const (
	maxHeader = 260 << 10 // what the sendmail command accepts, and the fields that it adds
	maxName   = 200       // bytes of a display name
)

var (
	fieldStart = regexp.MustCompile(`^[!-9;-~]+[ \t]*:`)
	quotedName = regexp.MustCompile(`^"(?:[^"\\]|\\.)*"`)
	// commentForm is the old form of a display name, as in "root (Cron Daemon)".
	commentForm = regexp.MustCompile(`^([^\s<>(),]+)\s*\(([^()]*)\)$`)
)

// Rewrite returns a message whose header names only senders that the account may use, and has no Bcc.
// The lines of data must end with CRLF. Each of the default fields is added if the header lacks it.
func (r Rules) Rewrite(ctx context.Context, data io.Reader, defaults ...string) (io.Reader, error) {
	header, body, err := cutHeader(data)
	if err != nil {
		return nil, err
	}
	for _, field := range defaults {
		name, _, _ := strings.Cut(field, ":")
		if strings.TrimSpace(rawheader.Get(header, name)) == "" {
			header = append([]byte(field+"\r\n"), header...)
		}
	}
	var out bytes.Buffer
	seen := make(map[string]bool)
	for name, field := range rawheader.Fields(header) {
		key := strings.ToLower(name)
		if seen[key] {
			continue
		}
		switch key {
		case "bcc", "resent-bcc":
			continue
		case "date", "message-id":
			seen[key] = true
		case "from", "sender", "resent-from", "resent-sender":
			seen[key] = true
			mailbox, err := r.mailbox(ctx, rawheader.Value(field))
			if err != nil {
				return nil, err
			}
			field = name + ": " + mailbox
		}
		out.WriteString(strings.TrimSuffix(field, "\r\n") + "\r\n")
	}
	out.WriteString("\r\n")
	return io.MultiReader(&out, body), nil
}

// cutHeader splits a message at the first line that is not part of a field. Mail clients differ in what
// they make of such a line, so nothing after it may stay in the header.
func cutHeader(data io.Reader) (header []byte, body io.Reader, _ error) {
	limited := &io.LimitedReader{R: data, N: maxHeader}
	lines := bufio.NewReader(limited)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil && err != io.EOF {
			return nil, nil, err
		}
		if header == nil {
			line = bytes.TrimPrefix(line, []byte("\ufeff"))
		}
		continued := header != nil && len(line) > 0 && (line[0] == ' ' || line[0] == '\t')
		inHeader := continued || fieldStart.Match(line)
		switch {
		case err == io.EOF && limited.N == 0 && (inHeader || header != nil):
			return nil, nil, covey.Errorf(covey.TooBig, "%w", covey.Bound("the header is too large"))
		case inHeader:
			header = append(header, line...)
		default:
			return header, io.MultiReader(bytes.NewReader(bytes.TrimPrefix(line, []byte("\r\n"))), lines, data), nil
		}
	}
}

// mailbox returns the new value of a field like From. It is always written afresh, so that every mail
// client finds the address that was checked.
func (r Rules) mailbox(ctx context.Context, value string) (string, error) {
	name, address := splitMailbox(strings.TrimSpace(value))
	from, err := r.Sender(ctx, address)
	if name = textclean.Line(name, maxName); name == "" {
		return from.String(), err
	}
	return compose.Phrase(name) + " <" + from.String() + ">", err
}

// splitMailbox returns the decoded name and the address of the first mailbox, however malformed it is.
func splitMailbox(value string) (name, address string) {
	if m := commentForm.FindStringSubmatch(value); m != nil {
		return decodeWords(m[2]), m[1]
	}
	if !strings.ContainsAny(value, "<@") {
		return decodeWords(strings.Trim(value, `"`)), value
	}
	start := len(quotedName.FindString(value))
	before, after, ok := strings.Cut(value[start:], "<")
	if !ok {
		address, _, _ = strings.Cut(value, ",")
		return "", address
	}
	address, _, _ = strings.Cut(after, ">")
	name = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `"`, "").Replace(value[:start] + before)
	return decodeWords(strings.TrimSpace(name)), strings.TrimSpace(address)
}

func decodeWords(text string) string { return (&message.Envelope{Subject: text}).SubjectText() }
