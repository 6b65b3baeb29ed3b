package mailclient

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A Response is one IMAP response.
type Response struct {
	Text     string // without the * or tag, and without literals
	Literals []string
}

// IMAP runs a command and returns the server's responses, ending with the tagged OK. Any literal in
// the command must be non-synchronizing, as in Append. After BYE the outcome is unknown, so the
// error is not a *ReplyError.
func (c *Conn) IMAP(command string) (list []Response, err error) {
	c.tag++
	tag := "a" + strconv.Itoa(c.tag)
	if err := c.Write(tag + " " + command); err != nil {
		return nil, err
	}
	for {
		r, err := c.response()
		if err != nil {
			return list, fmt.Errorf("after %.40q: %w", command, err)
		}
		word, rest, _ := strings.Cut(r.Text, " ")
		r.Text = rest
		list = append(list, r)
		switch {
		case word == tag && strings.HasPrefix(rest, "OK"):
			return list, nil
		case word == tag:
			if err := checkReply(rest); err != nil {
				return list, err
			}
			return list, fmt.Errorf("unexpected line %.200q", rest) // a positive reply from another protocol
		case word != "*", strings.HasPrefix(rest, "BYE") && command != "LOGOUT":
			return list, fmt.Errorf("after %.40q: %s %.200s", command, word, rest)
		}
	}
}

// Append appends a message to a mailbox.
func (c *Conn) Append(box, text string) ([]Response, error) {
	return c.IMAP(fmt.Sprintf("APPEND %s {%d+}\r\n%s", box, len(text), text))
}

var literalEnd = regexp.MustCompile(`\{(\d+)\}$`)

// response reads a line and its literals.
func (c *Conn) response() (r Response, err error) {
	for size := 0; ; {
		line, err := c.line()
		if err != nil {
			return r, err
		}
		r.Text += line
		m := literalEnd.FindStringSubmatch(line)
		if m == nil {
			return r, nil
		}
		n, err := strconv.Atoi(m[1])
		if err != nil || n > maxReply || size+len(line)+n > maxReply {
			return r, fmt.Errorf("literal of %s bytes is too long", m[1])
		}
		size += len(line) + n
		b := make([]byte, n)
		if _, err := io.ReadFull(c.in, b); err != nil {
			return r, err
		}
		r.Literals = append(r.Literals, string(b))
	}
}

// A View is the state of a mailbox as reported by SELECT or EXAMINE and a subsequent FETCH of all
// messages.
type View struct {
	Validity, Next uint32
	Exists         int
	List           []Message
	Asked, Told    time.Time // when the SELECT was sent and answered
	// Whole means that List is the mailbox as of the SELECT, because no changes were reported in
	// between.
	Whole bool
}

// A Message is one message of a View.
type Message struct {
	UID   uint32
	Flags string // as in FLAGS, with a space on both sides of each flag
	Text  string // the requested part
}

// Subject returns the Subject field, if the header was requested.
func (m Message) Subject() string {
	_, rest, _ := strings.Cut("\r\n"+m.Text, "\r\nSubject: ")
	subject, _, _ := strings.Cut(rest, "\r\n")
	return subject
}

// Fetch items for View: the subjects, or the whole messages.
const (
	Subjects = "BODY.PEEK[HEADER.FIELDS (SUBJECT)]"
	Texts    = "BODY.PEEK[]"
)

var (
	existsLine = regexp.MustCompile(`^(?:(\d+) (?:EXISTS|EXPUNGE)|VANISHED)`)
	codeLine   = regexp.MustCompile(`^OK \[(UIDVALIDITY|UIDNEXT) (\d+)\]`)
	uidItem    = regexp.MustCompile(`[( ]UID (\d+)`)
	flagsItem  = regexp.MustCompile(`FLAGS \(([^)]*)\)`)
	uidCode    = regexp.MustCompile(`\[(?:APPENDUID|COPYUID) (\d+) (?:[\d:,]+ )?(\d+)\]`)
)

// View opens a mailbox with SELECT or EXAMINE and fetches a part of each message. On error, v holds
// what was reported so far.
func (c *Conn) View(verb, box, part string) (v View, err error) {
	v.Asked = time.Now()
	list, err := c.IMAP(verb + " " + box)
	v.Told = time.Now()
	if err != nil {
		return v, err
	}
	for _, r := range list {
		if m := existsLine.FindStringSubmatch(r.Text); m != nil {
			v.Exists = int(number(m[1]))
		}
		if m := codeLine.FindStringSubmatch(r.Text); m != nil && m[1] == "UIDNEXT" {
			v.Next = number(m[2])
		} else if m != nil {
			v.Validity = number(m[2])
		}
	}
	if v.Validity == 0 || v.Next == 0 {
		return v, fmt.Errorf("%s %s returned no UIDVALIDITY or UIDNEXT: %v", verb, box, list)
	}
	if v.Exists == 0 {
		v.Whole = true
		return v, nil
	}
	if list, err = c.IMAP("UID FETCH 1:* (UID FLAGS " + part + ")"); err != nil {
		return v, err
	}
	changed := false
	for _, r := range list {
		changed = changed || existsLine.MatchString(r.Text)
		if m, ok := r.message(); ok {
			v.List = append(v.List, m)
		}
	}
	v.Whole = !changed && len(v.List) == v.Exists
	return v, nil
}

// message parses a FETCH response that has a UID and a literal.
func (r Response) message() (m Message, ok bool) {
	uid := uidItem.FindStringSubmatch(r.Text)
	if uid == nil || len(r.Literals) == 0 {
		return m, false
	}
	m.UID, m.Text = number(uid[1]), r.Literals[len(r.Literals)-1]
	if f := flagsItem.FindStringSubmatch(r.Text); f != nil {
		m.Flags = " " + f[1] + " "
	}
	return m, true
}

// AssignedUID returns the values in APPENDUID, or in COPYUID for one message, or zeros if there is
// neither. MOVE sends COPYUID before its tagged OK (RFC 6851 §4.3).
func AssignedUID(list []Response) (validity, uid uint32) {
	for _, r := range list {
		if m := uidCode.FindStringSubmatch(r.Text); m != nil {
			return number(m[1]), number(m[2])
		}
	}
	return 0, 0
}

// number parses digits, saturating on overflow.
func number(digits string) uint32 {
	n, _ := strconv.ParseUint(digits, 10, 32)
	return uint32(n)
}
