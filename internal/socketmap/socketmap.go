// Package socketmap speaks the protocol by which mail transfer agents ask another program
// for what is in a table: Postfix's socketmap_table(5), sendmail's maps of class socket.
//
// Question and answer are netstrings, a length in decimal digits, a colon, so many octets
// and a comma. A connection carries one question after the other:
//
//	transport alice@example.org        name of the map, one space, key
//	OK lmtp:inet:[192.0.2.7]:24        the value
//	NOTFOUND                           (with a space at the end) there is nothing under the key
//	TEMP reason                        ask again later; TIMEOUT from others is the same
//	PERM reason                        the question cannot be answered
//
// A key may have any octets, spaces too. Limits: a netstring has at most 100,000 octets, as
// in Postfix. A server looks at no question that is longer than 4,096: no address is, and it
// has nothing under such a key.
package socketmap

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

const (
	maxString   = 100_000 // octets of a netstring
	maxQuestion = 4096    // octets of one that a server looks at
	maxDigits   = 6       // of a length
)

// errTooLong is the error of a netstring that was skipped.
var errTooLong = covey.Errorf(covey.TooBig, "netstring is too long to be looked at")

// read reads a netstring. One that has more than most octets is skipped, and errTooLong.
// At the end of input between two netstrings the error is io.EOF.
func read(r *bufio.Reader, most int) (string, error) {
	size, digits := 0, 0
	for {
		c, err := r.ReadByte()
		switch {
		case err == io.EOF && digits > 0:
			return "", io.ErrUnexpectedEOF
		case err != nil:
			return "", err
		}
		if c == ':' && digits > 0 {
			break
		}
		if digits++; c < '0' || c > '9' || digits > maxDigits {
			return "", covey.Errorf(covey.Invalid, "netstring without a length")
		}
		size = 10*size + int(c-'0')
	}
	if size > maxString {
		return "", covey.Errorf(covey.Invalid, "netstring of %d octets, want at most %d", size, maxString)
	}
	var s []byte
	if size > most {
		if _, err := r.Discard(size); err != nil {
			return "", cut(err)
		}
	} else {
		s = make([]byte, size)
		if _, err := io.ReadFull(r, s); err != nil {
			return "", cut(err)
		}
	}
	switch c, err := r.ReadByte(); {
	case err != nil:
		return "", cut(err)
	case c != ',':
		return "", covey.Errorf(covey.Invalid, "netstring without a comma at its end")
	case size > most:
		return "", errTooLong
	}
	return string(s), nil
}

// cut returns the error of a read within a netstring.
func cut(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// write writes a netstring at once.
func write(w io.Writer, s string) error {
	b := make([]byte, 0, len(s)+maxDigits+2)
	b = append(strconv.AppendInt(b, int64(len(s)), 10), ':')
	_, err := w.Write(append(append(b, s...), ','))
	return err
}

// An Answer returns what a map has under a key. NotFound: nothing; Invalid and Denied: the
// question cannot be answered; any other error: ask again later. The asker is told the
// kind of an error, and not its text.
type Answer func(ctx context.Context, name, key string) (string, error)

// Serve answers the questions that come over a connection until the peer ends it; then it
// returns nil. It does not close the connection, whose deadlines are the caller's affair.
func Serve(ctx context.Context, c io.ReadWriter, answer Answer) error {
	r := bufio.NewReader(c)
	for {
		question, err := read(r, maxQuestion)
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, covey.Invalid):
			return errors.Join(err, write(c, "PERM malformed request"))
		case err == errTooLong:
			err = write(c, reply("", covey.NotFound))
		case err == nil:
			name, key, _ := strings.Cut(question, " ")
			err = write(c, reply(answer(ctx, name, key)))
		}
		if err != nil {
			return err
		}
	}
}

// reply returns the line for an answer.
func reply(value string, err error) string {
	switch {
	case err == nil && len(value) > maxString-len("OK "):
		return "PERM the value is too long"
	case err == nil:
		return "OK " + value
	}
	switch kind := covey.KindOf(err); kind {
	case covey.NotFound:
		return "NOTFOUND "
	case covey.Invalid, covey.Denied:
		return "PERM " + kind.String()
	default:
		return "TEMP " + kind.String()
	}
}

// A Client asks one question after the other on one connection. Its methods are called by one
// goroutine at a time.
type Client struct {
	addr string
	c    net.Conn
	r    *bufio.Reader
}

// Dial connects to a server. addr is where it listens, host:port or unix:/path. Unavailable:
// it cannot be reached.
func Dial(ctx context.Context, addr string) (*Client, error) {
	network, address := "tcp", addr
	if path, ok := strings.CutPrefix(addr, "unix:"); ok {
		network, address = "unix", path
	}
	c, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, covey.Errorf(covey.Unavailable, "connect to a socketmap server: %w", err)
	}
	return &Client{addr, c, bufio.NewReader(c)}, nil
}

// Ask asks for what a map has under a key. NotFound: there is nothing; Invalid: the server
// cannot answer such a question; Unavailable: it cannot tell now, or the connection is of no
// use any more. ctx bounds all of it, and the connection ends with it.
func (c *Client) Ask(ctx context.Context, name, key string) (string, error) {
	stop := context.AfterFunc(ctx, func() { _ = c.c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	err := write(c.c, name+" "+key)
	if err == nil {
		var line string
		if line, err = read(c.r, maxString); err == nil {
			return parse(line)
		}
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	return "", covey.Errorf(covey.Unavailable, "ask %s for %s: %w", c.addr, name, err)
}

// Close closes the connection.
func (c *Client) Close() error { return c.c.Close() }

// Ask asks one question on a connection of its own: see Dial and Client.Ask.
func Ask(ctx context.Context, addr, name, key string) (string, error) {
	c, err := Dial(ctx, addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.Ask(ctx, name, key)
}

// parse reads a reply.
func parse(line string) (string, error) {
	status, rest, _ := strings.Cut(line, " ")
	switch status {
	case "OK":
		return rest, nil
	case "NOTFOUND":
		return "", covey.Errorf(covey.NotFound, "there is nothing under the key")
	case "PERM":
		return "", covey.Errorf(covey.Invalid, "the server does not answer that: %.200q", rest)
	}
	return "", covey.Errorf(covey.Unavailable, "the server says %.200q", line)
}

// An LMTP is where a server takes LMTP: "tcp" and host:port, or "unix" and a path.
type LMTP struct{ Network, Address string }

// String returns the place as Postfix has it in a transport table (transport(5), lmtp(8)):
// lmtp:inet:[192.0.2.7]:24, lmtp:inet:[ipv6:2001:db8::7]:24, lmtp:unix:/path. What is in
// brackets is not looked up as a mail domain.
func (l LMTP) String() string {
	if l.Network == "unix" {
		return "lmtp:unix:" + l.Address
	}
	host, port, err := net.SplitHostPort(l.Address)
	if err != nil {
		return "lmtp:inet:" + l.Address
	}
	if strings.Contains(host, ":") {
		host = "ipv6:" + host
	}
	return "lmtp:inet:[" + host + "]:" + port
}

// ParseLMTP is the inverse of String.
func ParseLMTP(s string) (LMTP, error) {
	if path, ok := strings.CutPrefix(s, "lmtp:unix:/"); ok {
		return LMTP{"unix", "/" + path}, nil
	}
	if rest, ok := strings.CutPrefix(s, "lmtp:inet:["); ok {
		host, port, ok := strings.Cut(rest, "]:")
		host = strings.TrimPrefix(host, "ipv6:")
		if _, err := strconv.ParseUint(port, 10, 16); ok && err == nil && host != "" && !strings.ContainsAny(host, "[]") {
			return LMTP{"tcp", net.JoinHostPort(host, port)}, nil
		}
	}
	return LMTP{}, fmt.Errorf("%w: %.200q is no place for LMTP", covey.Invalid, s)
}
