// Package clamd scans messages with ClamAV's daemon, whose protocol is described in clamd(8).
//
// Each request has its own connection. A command starts with "z" and ends with NUL, and so the reply
// ends with NUL too. INSTREAM is followed by the message in chunks, each after its length as a 32-bit
// big-endian number, and then by a length of zero.
package clamd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/internal/virus"
)

const (
	chunkSize = 32 << 10 // bytes
	maxReply  = 1 << 10  // bytes
)

// A Client sends requests to one clamd. They end when their context does. It is safe for concurrent use.
type Client struct{ network, address string }

// NewClient returns a Client for "host:port", or for the absolute path of a Unix socket with or
// without the prefix "unix:". It does no I/O.
func NewClient(addr string) (Client, error) {
	if file := strings.TrimPrefix(addr, "unix:"); path.IsAbs(file) {
		return Client{"unix", file}, nil
	}
	if host, port, ok := hostport.Split(addr); ok && port > 0 && hostport.IsHost(host) {
		return Client{"tcp", addr}, nil
	}
	return Client{}, covey.Errorf(covey.Invalid, `expected "host:port" or a socket such as "unix:/run/clamav/clamd.ctl"`)
}

// Scan returns nil for a clean message, and a *virus.Error for an infected one. Any other error means
// that the message was not scanned, and wraps virus.ErrOverLimit if a limit of clamd is the cause.
func (c Client) Scan(ctx context.Context, message io.Reader) error {
	reply, err := c.request(ctx, "INSTREAM", message)
	if err != nil {
		return err
	}
	return parseResult(reply)
}

// sizeReply is sent in the middle of a message that is longer than StreamMaxLength.
const sizeReply = "INSTREAM size limit exceeded. ERROR"

// parseResult interprets the reply to INSTREAM.
func parseResult(reply string) error {
	result, isResult := strings.CutPrefix(reply, "stream: ")
	name, found := strings.CutSuffix(result, " FOUND")
	switch {
	case reply == sizeReply:
		return fmt.Errorf("%w: StreamMaxLength in clamd.conf", virus.ErrOverLimit)
	case isResult && result == "OK":
		return nil
	case !isResult || !found || name == "":
		return fmt.Errorf("clamd replied %.200q", reply)
	case virus.IsLimit(name):
		return fmt.Errorf("%w: clamd reports %.100q", virus.ErrOverLimit, name)
	case virus.IsPhishingGuess(name): // clamd prefers a real signature, unless HeuristicScanPrecedence is set
		return nil
	}
	return virus.Found("clamd", name)
}

// SignatureDate returns when ClamAV published the signatures that clamd has loaded. The time is zero
// if clamd has no official signatures or does not reveal its version. It can be off by a day, because
// clamd does not name its time zone.
func (c Client) SignatureDate(ctx context.Context) (time.Time, error) {
	reply, err := c.request(ctx, "VERSION", nil)
	return parseDate(reply), err
}

// parseDate reads a reply such as "ClamAV 1.4.3/27790/Mon Oct  6 09:31:07 2025".
func parseDate(reply string) time.Time {
	date, _ := time.Parse(time.ANSIC, reply[strings.LastIndexByte(reply, '/')+1:]) // zero if there is none
	return date
}

// request sends a command, followed by stream unless that is nil, and returns the reply.
func (c Client) request(ctx context.Context, command string, stream io.Reader) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, c.network, c.address)
	if err != nil {
		return "", cmp.Or(context.Cause(ctx), err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts a read or write

	_, sendErr := io.WriteString(conn, "z"+command+"\x00")
	if sendErr == nil && stream != nil {
		sendErr = writeChunks(conn, stream)
	}
	if _, closed := errors.AsType[*net.OpError](sendErr); sendErr != nil && !closed {
		return "", sendErr // clamd is still waiting for the rest
	}
	reply, err := readReply(conn)
	if reply == sizeReply {
		return reply, nil
	}
	if err = cmp.Or(sendErr, err); err != nil {
		return "", cmp.Or(context.Cause(ctx), err)
	}
	return reply, nil
}

func writeChunks(w io.Writer, stream io.Reader) error {
	const prefix = 4
	chunk := make([]byte, prefix+chunkSize)
	for {
		n, err := stream.Read(chunk[prefix:])
		if n > 0 {
			binary.BigEndian.PutUint32(chunk, uint32(n))
			if _, err := w.Write(chunk[:prefix+n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			_, err = w.Write(make([]byte, prefix))
			return err
		}
		if err != nil {
			return fmt.Errorf("read message: %w", err)
		}
	}
}

func readReply(r io.Reader) (string, error) {
	reply, err := bufio.NewReaderSize(r, maxReply).ReadSlice(0)
	if err != nil {
		return "", fmt.Errorf("read clamd's reply: %w", err)
	}
	return string(reply[:len(reply)-1]), nil
}
