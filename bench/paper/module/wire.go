package module

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Size limits for input.
const (
	maxData = 64 << 20
	maxName = 512
)

// Reply codes, which are also the agent's exit codes (sysexits.h).
const (
	Delivered = 0
	NoUser    = 67
	TryAgain  = 75
)

// An Entry is a message in transit to a mailbox.
type Entry struct {
	ID   uint64 // chosen by the sender, to match replies to messages
	From string // envelope sender; empty for the null sender
	User string // local part of the recipient
	Data []byte
}

const headSize = 4 + 8 + 2 + 2

var errTooLong = errors.New("message or name too long")

// writeHead writes everything that precedes the data.
func writeHead(w io.Writer, e *Entry, size int64) error {
	if size > maxData || len(e.From) > maxName || len(e.User) > maxName {
		return errTooLong
	}
	b := make([]byte, 0, headSize+len(e.From)+len(e.User))
	b = binary.BigEndian.AppendUint32(b, uint32(size))
	b = binary.BigEndian.AppendUint64(b, e.ID)
	b = binary.BigEndian.AppendUint16(b, uint16(len(e.From)))
	b = binary.BigEndian.AppendUint16(b, uint16(len(e.User)))
	b = append(append(b, e.From...), e.User...)
	_, err := w.Write(b)
	return err
}

// readEntry reads a message. It allocates memory as the data arrives.
func readEntry(r io.Reader) (*Entry, error) {
	var head [headSize]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[:])
	from, user := int(binary.BigEndian.Uint16(head[12:])), int(binary.BigEndian.Uint16(head[14:]))
	if size > maxData || from > maxName || user > maxName {
		return nil, errTooLong
	}
	names := make([]byte, from+user)
	if _, err := io.ReadFull(r, names); err != nil {
		return nil, unexpectedEOF(err)
	}
	data, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err != nil {
		return nil, err
	}
	if len(data) < int(size) {
		return nil, io.ErrUnexpectedEOF
	}
	return &Entry{ID: binary.BigEndian.Uint64(head[4:]), From: string(names[:from]), User: string(names[from:]), Data: data}, nil
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func writeReply(w io.Writer, id uint64, code int) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint64(nil, id), byte(code)))
	return err
}

func readReply(r io.Reader) (id uint64, code int, err error) {
	var b [9]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return 0, 0, err
	}
	return binary.BigEndian.Uint64(b[:]), int(b[8]), nil
}

// readLine reads a location query or its reply.
func readLine(r io.Reader) (string, error) {
	line, err := bufio.NewReaderSize(io.LimitReader(r, 2*maxName), 2*maxName).ReadString('\n')
	if err != nil {
		return "", unexpectedEOF(err)
	}
	return strings.TrimSuffix(line, "\n"), nil
}

// A location is the network address of the module that holds a mailbox.
type location struct{ network, addr string }

// parseLocation parses the reply to a location query. It returns false if the user does not exist.
func parseLocation(line string) (p location, known bool, err error) {
	if line == "" {
		return location{}, false, nil
	}
	network, addr, ok := strings.Cut(line, " ")
	if !ok || addr == "" || network != "unix" && network != "tcp" {
		return location{}, false, fmt.Errorf("invalid location %q", line)
	}
	return location{network, addr}, true, nil
}
