package module

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// An Agent is the local delivery agent that an MTA runs for each message.
type Agent struct {
	Version int
	Dir     string // directory of the module's sockets
	From    string
	To      string // recipient, with or without the domain
}

// TimesFile is the file to which agents append their timings, if it exists. Each line has four Unix
// times in microseconds: when the agent started, located the mailbox, finished reading the message,
// and received confirmation that it was saved.
const TimesFile = "times"

// Times holds the four timestamps of one delivery, as described at TimesFile. The paper measured
// the same points.
type Times [4]time.Time

// Note appends the timestamps to TimesFile in dir, if that file exists.
func (at Times) Note(dir string) {
	f, err := os.OpenFile(filepath.Join(dir, TimesFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return // no latency test is running
	}
	defer f.Close()
	_, _ = fmt.Fprintf(f, "%d %d %d %d\n", at[0].UnixMicro(), at[1].UnixMicro(), at[2].UnixMicro(), at[3].UnixMicro()) // the latency test detects a missing line
}

// Deliver passes the message to the module and returns the exit code for the MTA. The error
// explains a nonzero code.
func (a Agent) Deliver(ctx context.Context, message io.Reader) (int, error) {
	times := Times{time.Now()}
	user, _, _ := strings.Cut(a.To, "@")
	at := location{"unix", filepath.Join(a.Dir, mailSocket)}
	if a.Version == 2 {
		p, known, err := a.locate(ctx, user)
		switch {
		case err != nil:
			return TryAgain, fmt.Errorf("locate the mailbox: %w", err)
		case !known:
			return NoUser, fmt.Errorf("no user %q", user)
		}
		at = p
	}
	times[1] = time.Now()
	f, size, err := spool(message)
	if err != nil {
		return TryAgain, fmt.Errorf("spool the message: %w", err)
	}
	defer f.Close()
	times[2] = time.Now()
	code, err := send(ctx, at, &Entry{From: a.From, User: user}, f, size)
	switch {
	case err != nil:
		return TryAgain, fmt.Errorf("send the message to the module: %w", err)
	case code != Delivered:
		return code, fmt.Errorf("the module returned %d for %q", code, user)
	}
	times[3] = time.Now()
	times.Note(a.Dir)
	return Delivered, nil
}

// locate asks the location query thread where the user's mailbox is.
func (a Agent) locate(ctx context.Context, user string) (location, bool, error) {
	c, err := dial(ctx, location{"unix", filepath.Join(a.Dir, locationSocket)})
	if err != nil {
		return location{}, false, err
	}
	defer c.Close()
	if _, err := io.WriteString(c, user+"\n"); err != nil {
		return location{}, false, err
	}
	line, err := readLine(c)
	if err != nil {
		return location{}, false, err
	}
	return parseLocation(line)
}

// spool copies the message to a temporary file. mail.local also does this first, to be sure that
// the message is complete.
func spool(message io.Reader) (*os.File, int64, error) {
	f, err := os.CreateTemp("", "covey-paper-")
	if err != nil {
		return nil, 0, err
	}
	_ = os.Remove(f.Name()) // the data remains while the file is open
	size, err := io.Copy(f, message)
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	return f, size, nil
}

func dial(ctx context.Context, p location) (net.Conn, error) {
	d := net.Dialer{Timeout: shortTimeout}
	c, err := d.DialContext(ctx, p.network, p.addr)
	if err == nil {
		err = c.SetDeadline(time.Now().Add(messageTimeout))
	}
	return c, err
}

func send(ctx context.Context, to location, e *Entry, data io.Reader, size int64) (int, error) {
	c, err := dial(ctx, to)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := writeHead(c, e, size); err != nil {
		return 0, err
	}
	if _, err := io.Copy(c, io.LimitReader(data, size)); err != nil {
		return 0, err
	}
	_, code, err := readReply(c)
	return code, err
}
