package imapd

import (
	"bytes"
	"strings"

	"github.com/emersion/go-imap/v2"
)

// Limits on the contents of one command.
const (
	maxTag            = 128
	maxItems          = 100 // in a FETCH, STATUS or LIST
	maxFields         = 256 // in a HEADER.FIELDS list
	maxHeaderSections = 10  // HEADER.FIELDS items per FETCH; each may hold a whole header in memory
)

// A command is a frame split into tag, name and arguments. The cursor holds the arguments,
// including the leading space, and is valid until the next frame is read.
type command struct {
	cursor
	tag     string         // empty if the tag is missing or invalid
	name    string         // in upper case, such as "UID FETCH"
	uid     bool           // the command has the UID prefix
	literal *literalReader // a message literal that follows the cursor's text, or nil
}

// parseCommand parses the tag and name at the start of a frame.
func parseCommand(text []byte) *command {
	tag, rest, _ := bytes.Cut(text, []byte(" "))
	cmd := new(command)
	if len(tag) == 0 || len(tag) > maxTag || bytes.ContainsFunc(tag, func(r rune) bool { return r > 0x7f || !isTag(byte(r)) }) {
		cmd.fail(bad("Missing or malformed tag"))
		return cmd
	}
	cmd.tag = string(tag)
	cmd.name, cmd.s = word(bytes.TrimLeft(rest, " "))
	if cmd.uid = cmd.name == "UID"; cmd.uid {
		var sub string
		sub, cmd.s = word(bytes.TrimLeft(cmd.s, " "))
		cmd.name += " " + sub
	}
	if cmd.name == "" {
		cmd.fail(bad("Missing command"))
	}
	return cmd
}

// word returns the leading letters of b in upper case, and the rest of b.
func word(b []byte) (string, []byte) {
	i := 0
	for i < len(b) && i < 16 && (b[i]|0x20 >= 'a' && b[i]|0x20 <= 'z') {
		i++
	}
	return strings.ToUpper(string(b[:i])), b[i:]
}

// usesSequenceNumbers lists the commands that are allowed only in their UID form once UIDONLY is
// enabled (RFC 9586 section 3.2).
var usesSequenceNumbers = map[string]bool{
	"FETCH": true, "STORE": true, "SEARCH": true, "COPY": true, "MOVE": true, "REPLACE": true, "SORT": true, "THREAD": true,
}

func uidRequired() *imap.Error {
	return &imap.Error{Type: imap.StatusResponseTypeBad, Code: "UIDREQUIRED", Text: "Sequence numbers are not allowed with UIDONLY"}
}

// handlers maps the commands available after login to their handlers. Each handler parses all its
// arguments before it does anything. It returns nil for a plain OK, or an *imap.Error for a
// specific response. Any other error is mapped to a response by its covey.Kind.
var handlers = map[string]func(*session, *command) error{
	"CAPABILITY": (*session).capability, "NOOP": (*session).noop, "CHECK": (*session).noop, "ID": (*session).id,
	"ENABLE": (*session).enable, "NAMESPACE": (*session).namespace, "IDLE": (*session).idle, "LOGOUT": (*session).logout,
	"COMPRESS": (*session).compress, "NOTIFY": (*session).notify,
	"GETQUOTA": (*session).getQuota, "GETQUOTAROOT": (*session).getQuotaRoot, "SETQUOTA": (*session).setQuota,

	"CREATE": (*session).create, "DELETE": (*session).delete, "RENAME": (*session).rename,
	"SUBSCRIBE": (*session).subscribe, "UNSUBSCRIBE": (*session).unsubscribe,
	"LIST": (*session).list, "LSUB": (*session).lsub, "STATUS": (*session).status, "APPEND": (*session).append,

	"SELECT": (*session).selectMailbox, "EXAMINE": (*session).selectMailbox,
	"CLOSE": (*session).closeMailbox, "UNSELECT": (*session).closeMailbox,

	"FETCH": (*session).fetch, "UID FETCH": (*session).fetch, "STORE": (*session).store, "UID STORE": (*session).store,
	"SEARCH": (*session).search, "UID SEARCH": (*session).search, "SORT": (*session).search, "UID SORT": (*session).search,
	"THREAD": (*session).thread, "UID THREAD": (*session).thread, "CANCELUPDATE": (*session).cancelUpdate, "UIDBATCHES": (*session).uidBatches,
	"EXPUNGE": (*session).expunge, "UID EXPUNGE": (*session).expunge,
	"REPLACE": (*session).replace, "UID REPLACE": (*session).replace,
	"COPY": (*session).copy, "UID COPY": (*session).copy, "MOVE": (*session).move, "UID MOVE": (*session).move,
}
