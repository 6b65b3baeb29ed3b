package submission

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/outbound/mx"
)

// Limits on a draft.
const (
	MaxText         = 2 << 20  // bytes in all text fields together, enforced by the front end
	MaxAddressField = 20 << 10 // bytes in each of From, To, Cc and Bcc
	MaxSubject      = 2000     // characters
	MaxFiles        = 1000     // attachments

	// MaxVersion is the largest Fields.Version. JavaScript represents all integers up to it exactly.
	MaxVersion = 1<<53 - 1

	maxReferences = 64 // message IDs in References
)

// draftField is the header field that stores the Fields of a draft. It is removed before sending.
const draftField = "Covey-Draft"

// Fields holds a message as the user typed it. Its JSON encoding is a stored format.
type Fields struct {
	ID   string `json:"-"` // from NewID; part of the Message-ID; the same for every saved version
	Text string `json:"-"`
	HTML string `json:"-"` // sanitized; empty for a plain text message

	// TextMode is true if the user is editing Text, and the HTML is derived from it. See reformat.
	TextMode bool `json:",omitempty"`

	From, To, Cc, Bcc, Subject string

	InReplyTo, References string // message IDs separated by spaces

	// Original identifies the message being replied to or forwarded: a ReplyMode, a space and a
	// MessageRef.
	Original string `json:"Answers,omitempty"`

	// OriginalFlagged is true if the original was already flagged as answered or forwarded before
	// this message was sent. Undo then leaves the flag in place.
	OriginalFlagged bool `json:"Answered,omitempty"`

	// Version orders the edits of a draft: the highest version wins. It is roughly the time in Unix
	// milliseconds, but node clocks can differ, so an editor starts at Session.NextVersion and
	// increments the number itself.
	Version int64 `json:"Typed,omitempty"`

	// Tab is a random ID for the editor (usually a browser tab) that made the last edit. If it is
	// empty, conflicts are not detected and the last write wins.
	Tab string `json:"Window,omitempty"`

	// SentBy is set from the session when the message is stored for sending. Any other value is ignored.
	SentBy Colleague `json:",omitzero"`
}

// NewID returns a random ID for a draft or a tab.
func NewID() string {
	var b [16]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// IsID reports whether s has the form returned by NewID.
func IsID(s string) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) == 16
}

// forkID returns the ID that a draft gets when it is forked in a tab. It is deterministic, so a
// retried request creates the same fork.
func forkID(id, tab string) string {
	hash := sha256.Sum256([]byte(id + " " + tab))
	return hex.EncodeToString(hash[:16])
}

// messageIDSuffix distinguishes our Message-IDs from those of other clients that also use hex digits.
const messageIDSuffix = ".covey"

// messageID returns the Message-ID of a draft. It does not depend on the node, because any node may
// have to retry the send.
func (s *Session) messageID(id string) string {
	host, err := mx.ASCII(s.user.Account.Address.Domain)
	if err != nil {
		host = "localhost"
	}
	return "<" + id + messageIDSuffix + "@" + host + ">"
}

// draftID returns the draft ID in a Message-ID, or "" if another client wrote the message.
func (s *Session) draftID(messageID string) string {
	id, host, _ := strings.Cut(strings.Trim(messageID, "<> "), "@")
	id, ours := strings.CutSuffix(id, messageIDSuffix)
	if !ours && host != s.cfg.Hostname || !IsID(id) { // early versions used the host name and no suffix
		return ""
	}
	return id
}

// Sanitize truncates and cleans untrusted input. It must be called before a draft is saved or sent.
// HTML that exceeds the limits is dropped; use SanitizeInput to get an error instead.
func (f *Fields) Sanitize() {
	for _, s := range []*string{&f.From, &f.To, &f.Cc, &f.Bcc} {
		*s = cleanAddresses(*s)
	}
	f.Subject, f.Text, f.HTML = textclean.LineChars(f.Subject, MaxSubject), textclean.Lines(f.Text), cleanHTML(f.HTML)
	if f.HTML != "" && !f.TextMode {
		f.Text = editorText(f.HTML)
	}
	f.InReplyTo, f.References = cleanIDs(f.InReplyTo), cleanIDs(f.References)
	f.Original = textclean.Line(f.Original, 2000)
}

// SanitizeInput is like Sanitize, but returns an error if recipients or HTML exceed the limits. The
// fields can then be shown again but must not be saved. For a message edited as plain text, the
// formatted parameter may hold the HTML whose formatting should be kept (see reformat).
func (f *Fields) SanitizeInput(formatted string) (err error) {
	input := *f
	f.Sanitize()
	switch {
	case max(len(input.To), len(input.Cc), len(input.Bcc)) > MaxAddressField:
		f.To, f.Cc, f.Bcc = input.To, input.Cc, input.Bcc
		return addrlist.ErrTooMany
	case input.HTML != "" && f.HTML == "":
		_, err = checkHTML(input.HTML)
	case input.HTML == "" && formatted != "":
		if formatted, err = checkHTML(formatted); err == nil {
			err = f.reformat(formatted)
		}
	}
	return err
}

func (f *Fields) forwardsAsAttachment() bool {
	return strings.HasPrefix(f.Original, string(ForwardAsAttachment)+" ")
}

// cleanAddresses puts an address list on one line. If the list is too long, it is truncated and
// addrlist.TruncatedMark is appended, so that addrlist.Parse rejects it.
func cleanAddresses(s string) string {
	if s = textclean.Line(s, len(s)); len(s) > MaxAddressField {
		return textclean.Line(s, MaxAddressField) + addrlist.TruncatedMark
	}
	return s
}

// cleanIDs returns the valid message IDs in s, separated by spaces. If there are too many, it keeps
// the first and the most recent.
func cleanIDs(s string) string {
	var ids []string
	for id := range strings.FieldsSeq(s) {
		if !rawheader.IsMessageID(id) {
			continue
		}
		if len(ids) == maxReferences {
			ids = slices.Delete(ids, 1, 2)
		}
		ids = append(ids, id)
	}
	return strings.Join(ids, " ")
}

// draftHeader returns the Covey-Draft header field. It omits f.Bcc if the regular Bcc header field
// can hold all of those addresses. Covey-Draft remains in the copy in Sent, and a user who removes
// Bcc before sharing that copy would not expect the addresses to be stored here too.
func (f *Fields) draftHeader() string {
	stored := *f
	if _, err := addrlist.Parse(f.Bcc); err == nil {
		stored.Bcc = ""
	}
	var b bytes.Buffer
	_ = compactJSON(&b).Encode(stored) // cannot fail
	var field strings.Builder
	field.WriteString(draftField + ":")
	for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, bytes.TrimSpace(b.Bytes())), 900) {
		field.WriteString(" " + string(line) + "\r\n")
	}
	return field.String()
}

// compactJSON returns an encoder that does not expand <, > and & to six bytes each.
func compactJSON(w io.Writer) *json.Encoder {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e
}

// parseDraftHeader decodes the Covey-Draft field in header, and reports whether it was present and
// valid. f.Bcc is usually empty; see draftHeader.
func parseDraftHeader(header []byte) (f Fields, ok bool) {
	text := strings.ReplaceAll(rawheader.Get(header, draftField), " ", "")
	b, err := base64.StdEncoding.DecodeString(text)
	if text == "" || err != nil || json.Unmarshal(b, &f) != nil {
		return Fields{}, false
	}
	f.Sanitize()
	return f, true
}
