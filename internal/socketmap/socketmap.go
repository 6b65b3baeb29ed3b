// Package socketmap implements the protocol that MTAs use to look up table entries in another
// program: Postfix's socketmap_table(5) and sendmail's socket maps.
//
// Requests and replies are netstrings: a decimal length, a colon, that many bytes, and a comma. A
// connection carries one request at a time:
//
//	transport alice@example.org        request: map name, one space, key
//	OK lmtp:inet:[192.0.2.7]:24        the value
//	NOTFOUND                           (with a trailing space) no such key
//	TEMP reason                        try again later; TIMEOUT means the same
//	PERM reason                        permanent failure
//
// A key may contain any bytes, including spaces. A netstring is limited to 100,000 bytes, as in
// Postfix. The server answers NOTFOUND to any request over 4,096 bytes, because no address is that
// long.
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
	maxString  = 100_000 // bytes in a netstring
	maxRequest = 4096    // bytes in a request that the server processes
	maxDigits  = 6       // digits in a length
)

// errTooLong is returned for a netstring that was skipped.
var errTooLong = covey.Errorf(covey.TooBig, "netstring is too long")

// read reads a netstring. If it is longer than limit, read skips it and returns errTooLong. It
// returns io.EOF only between netstrings.
func read(r *bufio.Reader, limit int) (string, error) {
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
		return "", covey.Errorf(covey.Invalid, "netstring of %d bytes, want at most %d", size, maxString)
	}
	var s []byte
	if size > limit {
		if _, err := r.Discard(size); err != nil {
			return "", unexpectedEOF(err)
		}
	} else {
		s = make([]byte, size)
		if _, err := io.ReadFull(r, s); err != nil {
			return "", unexpectedEOF(err)
		}
	}
	switch c, err := r.ReadByte(); {
	case err != nil:
		return "", unexpectedEOF(err)
	case c != ',':
		return "", covey.Errorf(covey.Invalid, "netstring without a trailing comma")
	case size > limit:
		return "", errTooLong
	}
	return string(s), nil
}

// unexpectedEOF converts io.EOF inside a netstring to io.ErrUnexpectedEOF.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// write writes a netstring in a single Write.
func write(w io.Writer, s string) error {
	b := make([]byte, 0, len(s)+maxDigits+2)
	b = append(strconv.AppendInt(b, int64(len(s)), 10), ':')
	_, err := w.Write(append(append(b, s...), ','))
	return err
}

// A Handler looks up a key in the named map. NotFound becomes a NOTFOUND reply, Invalid and Denied
// become PERM, and any other error becomes TEMP. The client is sent the error's kind but not its
// text.
type Handler func(ctx context.Context, name, key string) (string, error)

// Serve handles requests until the peer closes the connection, and then returns nil. The caller
// sets deadlines and closes the connection.
func Serve(ctx context.Context, c io.ReadWriter, handler Handler) error {
	r := bufio.NewReader(c)
	for {
		request, err := read(r, maxRequest)
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, covey.Invalid):
			return errors.Join(err, write(c, "PERM malformed request"))
		case err == errTooLong:
			err = write(c, reply("", covey.NotFound))
		case err == nil:
			name, key, _ := strings.Cut(request, " ")
			err = write(c, reply(handler(ctx, name, key)))
		}
		if err != nil {
			return err
		}
	}
}

// reply formats the result of a lookup.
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

// A Client sends requests over one connection. It is not safe for concurrent use.
type Client struct {
	addr string
	c    net.Conn
	r    *bufio.Reader
}

// Dial connects to the server at addr, which is host:port or unix:/path. It returns Unavailable if
// that fails.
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

// Lookup looks up a key in the named map. It returns NotFound if there is no entry, Invalid for a
// PERM reply, and Unavailable for a temporary failure or a broken connection. If ctx is done during
// the call, the connection becomes unusable.
func (c *Client) Lookup(ctx context.Context, name, key string) (string, error) {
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
	return "", covey.Errorf(covey.Unavailable, "query %s for map %s: %w", c.addr, name, err)
}

// Close closes the connection.
func (c *Client) Close() error { return c.c.Close() }

// Lookup performs one lookup on a new connection. See Dial and Client.Lookup.
func Lookup(ctx context.Context, addr, name, key string) (string, error) {
	c, err := Dial(ctx, addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.Lookup(ctx, name, key)
}

func parse(line string) (string, error) {
	status, rest, _ := strings.Cut(line, " ")
	switch status {
	case "OK":
		return rest, nil
	case "NOTFOUND":
		return "", covey.Errorf(covey.NotFound, "key not found")
	case "PERM":
		return "", covey.Errorf(covey.Invalid, "the server rejected the lookup: %.200q", rest)
	}
	return "", covey.Errorf(covey.Unavailable, "the server replied %.200q", line)
}

// LMTP is the address of an LMTP server: "tcp" and host:port, or "unix" and a path.
type LMTP struct{ Network, Address string }

// String returns the address in the syntax of a Postfix transport table (transport(5), lmtp(8)):
// lmtp:inet:[192.0.2.7]:24, lmtp:inet:[ipv6:2001:db8::7]:24 or lmtp:unix:/path. The brackets
// disable MX lookups.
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
	return LMTP{}, fmt.Errorf("%w: %.200q is not an LMTP transport", covey.Invalid, s)
}
