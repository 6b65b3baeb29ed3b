package sendmail

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/addrscan"
	"github.com/covey-mail/covey/internal/drop"
)

const (
	maxCommandBytes = 4096

	replyOK       = "250 2.0.0 OK"
	replySequence = "503 5.5.1 Bad sequence of commands"
)

// A session is the SMTP dialog of -bs. Unlike the node's listeners, it accepts addresses without a
// domain and has no timeouts.
type session struct {
	Invocation
	in       *bufio.Reader
	settings drop.Settings
	fullName string
	envelope drop.Envelope // Sender is empty outside a transaction
}

// serve speaks SMTP on standard input and output, until QUIT or the end of the input.
func (c Invocation) serve(o options) (err error) {
	s := session{Invocation: c, in: bufio.NewReaderSize(c.In, maxCommandBytes), fullName: o.fullName}
	if s.settings, err = drop.ReadSettings(c.Dir); err != nil {
		_, text := c.explain(err)
		return errors.Join(err, s.reply("421 4.3.5 "+printable(text)))
	}
	err = s.reply("220 localhost ESMTP Covey")
	for err == nil {
		err = s.command()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *session) reply(text string) error {
	_, err := io.WriteString(s.Out, text+"\r\n")
	return err
}

// command handles one command. It returns io.EOF at the end of the session.
func (s *session) command() error {
	raw, err := s.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return errors.Join(fmt.Errorf("%w: SMTP command is too long", drop.ErrInvalid), s.reply("421 4.5.2 Line too long"))
	}
	if err != nil {
		return err
	}
	line := string(raw)
	verb, arg, _ := strings.Cut(strings.TrimSpace(line), " ")
	switch strings.ToUpper(verb) {
	case "EHLO":
		s.envelope = drop.Envelope{}
		const extensions = "250-PIPELINING\r\n250-8BITMIME\r\n250-SMTPUTF8\r\n250-DSN\r\n250-ENHANCEDSTATUSCODES\r\n"
		return s.reply(fmt.Sprintf("250-localhost\r\n%s250 SIZE %d", extensions, s.settings.MaxBytes))
	case "HELO":
		s.envelope = drop.Envelope{}
		return s.reply("250 localhost")
	case "RSET":
		s.envelope = drop.Envelope{}
		return s.reply(replyOK)
	case "MAIL":
		return s.reply(s.mail(arg))
	case "RCPT":
		return s.reply(s.rcpt(arg))
	case "DATA":
		if strings.HasSuffix(line, "\r\n") {
			return s.data(atCRLFDot)
		}
		return s.data(atDot)
	case "NOOP":
		return s.reply(replyOK)
	case "VRFY":
		return s.reply("252 2.5.0 Cannot verify addresses")
	case "QUIT":
		return errors.Join(io.EOF, s.reply("221 2.0.0 Bye"))
	}
	return s.reply("500 5.5.2 Unknown command")
}

func (s *session) mail(arg string) string {
	if s.envelope.Sender != "" {
		return replySequence
	}
	address, params, ok := parsePath(arg, "FROM")
	if !ok {
		return "501 5.5.4 Expected MAIL FROM:<address>"
	}
	e := drop.Envelope{Sender: cmp.Or(address, drop.NullSender)}
	for _, param := range params {
		var err error
		var size int64
		switch key, value, _ := strings.Cut(param, "="); strings.ToUpper(key) {
		case "RET":
			e.Return, err = parseReturn(value)
		case "ENVID":
			e.EnvelopeID, err = decodeXtext(value)
		case "SIZE":
			size, err = strconv.ParseInt(value, 10, 64)
		case "BODY", "SMTPUTF8", "AUTH":
		default:
			return "555 5.5.4 Unsupported parameter"
		}
		if err != nil {
			return "501 5.5.4 Invalid parameter"
		}
		if size > s.settings.MaxBytes {
			return s.failure(drop.ErrTooLarge)
		}
	}
	s.envelope = e
	return replyOK
}

func (s *session) rcpt(arg string) string {
	if s.envelope.Sender == "" {
		return replySequence
	}
	if len(s.envelope.Recipients) == drop.MaxRecipients {
		return "452 4.5.3 Too many recipients"
	}
	address, params, ok := parsePath(arg, "TO")
	if !ok {
		return "501 5.5.4 Expected RCPT TO:<address>"
	}
	r := drop.Recipient{Address: address}
	for _, param := range params {
		var err error
		switch key, value, _ := strings.Cut(param, "="); strings.ToUpper(key) {
		case "NOTIFY":
			r.Notify, err = parseNotify(value)
		case "ORCPT":
			r.Original, err = decodeXtext(value)
		default:
			return "555 5.5.4 Unsupported parameter"
		}
		if err != nil {
			return "501 5.5.4 Invalid parameter"
		}
	}
	alone := drop.Envelope{Recipients: []drop.Recipient{r}}
	if alone.Validate() != nil {
		return "501 5.1.3 Malformed recipient"
	}
	s.envelope.Recipients = append(s.envelope.Recipients, r)
	return replyOK
}

func (s *session) data(end ending) error {
	if len(s.envelope.Recipients) == 0 {
		return s.reply(replySequence)
	}
	if err := s.reply("354 End the message with a dot on its own line"); err != nil {
		return err
	}
	text := newTextReader(s.in, end)
	result := s.store(text)
	s.envelope = drop.Envelope{}
	// The rest of a rejected message must not be read as commands.
	if _, err := io.Copy(io.Discard, text); err != nil {
		return fmt.Errorf("read the message: %w", err)
	}
	return s.reply(result)
}

// store stores the message of the current transaction, and returns the reply.
func (s *session) store(text io.Reader) string {
	settings, err := drop.ReadSettings(s.Dir) // a worker process may keep its session for days
	if err != nil {
		return s.failure(err)
	}
	m, err := readMessage(text)
	if err != nil {
		return s.failure(err)
	}
	id, err := drop.Write(s.Dir, s.envelope, m.complete(s.fullName, settings.Address), settings.MaxBytes)
	if err != nil {
		return s.failure(err)
	}
	return "250 2.0.0 OK: queued as " + id
}

// failure returns the reply for an error. It hides nothing, because the client started this process.
func (s *session) failure(err error) string {
	code, text := s.explain(err)
	text = printable(text)
	switch {
	case errors.Is(err, drop.ErrTooLarge):
		return "552 5.3.4 " + text
	case code == exitDataErr:
		return "554 5.6.0 " + text
	case code == exitCantCreate:
		return "452 4.3.1 " + text
	}
	return "451 4.3.0 " + text
}

// parsePath parses the argument of MAIL or RCPT. The angle brackets are optional.
func parsePath(arg, keyword string) (address string, params []string, ok bool) {
	word, path, _ := strings.Cut(arg, ":")
	path = strings.TrimSpace(path)
	if !strings.EqualFold(word, keyword) || path == "" {
		return "", nil, false
	}
	if path[0] != '<' {
		words := strings.Fields(path)
		return words[0], words[1:], true
	}
	n := addrscan.TokenLength(path)
	return addrscan.Unbracket(path[:n]), strings.Fields(path[n:]), n > 0
}

// decodeXtext decodes xtext (RFC 3461 section 4), which is percent-encoding with a plus sign.
func decodeXtext(text string) (string, error) {
	return url.PathUnescape(strings.NewReplacer("%", "%25", "+", "%").Replace(text))
}
