package module

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A store holds the mailboxes of one node. Operations on one mailbox are serialized.
type store struct {
	home string

	mu    sync.Mutex // guards users; not held during operations
	users map[string]*sync.Mutex
}

func newStore(home string) *store { return &store{home: home, users: make(map[string]*sync.Mutex)} }

func (s *store) lock(user string) *sync.Mutex {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users[user] == nil { // bounded by the number of accounts
		s.users[user] = new(sync.Mutex)
	}
	return s.users[user]
}

// save appends a message to its mailbox and syncs it to disk, as mail.local does.
func (s *store) save(a Account, e *Entry) error {
	mu := s.lock(a.Name)
	mu.Lock()
	defer mu.Unlock()
	dir := filepath.Join(s.home, a.Dir())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	now := time.Now()
	if err := AppendTo(filepath.Join(dir, "mbox"), MboxText(e, now)); err != nil {
		return err
	}
	return summarize(filepath.Join(dir, "summary"), e, now)
}

// MboxText returns the message in mbox format (RFC 4155), with LF line endings and with lines that
// start with "From " escaped.
func MboxText(e *Entry, now time.Time) []byte {
	from := e.From
	if from == "" || strings.ContainsAny(from, " \r\n") {
		from = "MAILER-DAEMON"
	}
	b := make([]byte, 0, len(e.Data)+128)
	b = fmt.Appendf(b, "From %s %s\n", from, now.UTC().Format(time.ANSIC))
	for line := range bytes.Lines(e.Data) {
		if bytes.HasPrefix(line, []byte("From ")) {
			b = append(b, '>')
		}
		line, _ = bytes.CutSuffix(line, []byte("\n"))
		line, _ = bytes.CutSuffix(line, []byte("\r"))
		b = append(append(b, line...), '\n')
	}
	return append(b, '\n')
}

// AppendTo appends text to the named file and syncs it. On failure, it undoes the append.
func AppendTo(name string, text []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	st, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	if _, err = f.Write(text); err == nil {
		err = f.Sync()
	}
	if err != nil {
		err = errors.Join(err, f.Truncate(st.Size()))
	}
	return errors.Join(err, f.Close())
}

// summarize appends a message's sender, date and size to a summary file, such as webmail would use
// for its list. The file is not synced, because it can be rebuilt from the mailbox.
func summarize(name string, e *Entry, now time.Time) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%q %d %d\n", e.From, now.Unix(), len(e.Data))
	return errors.Join(err, f.Close())
}

// An Account identifies a user and the node that holds the user's mailbox.
type Account struct {
	Name   string
	Serial int
	Node   int
}

// buckets is the number of directories over which a node spreads its users.
const buckets = 300

// Dir returns the mailbox directory, relative to the node's home directory.
func (a Account) Dir() string {
	return filepath.Join(fmt.Sprintf("%02d", a.Node), strconv.Itoa(a.Serial%buckets), a.Name)
}

// Accounts is the in-memory table of accounts, keyed by user name.
type Accounts map[string]Account
