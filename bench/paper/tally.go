package paper

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/covey-mail/covey/internal/thirdparty"
)

// accountPrefix makes thirdparty.Accounts generate names like those in the paper, such as s0003123.
const accountPrefix = "s00"

func userName(i int) string { return fmt.Sprintf("%s%05d", accountPrefix, i) }

func userAddress(i int) string { return userName(i) + "@" + thirdparty.Domain }

// userNumber returns the account number in a user name or address, or false if it is not a
// benchmark account.
func userNumber(name string) (int, bool) {
	name, _, _ = strings.Cut(name, "@")
	digits, valid := strings.CutPrefix(name, "s")
	n, err := strconv.Atoi(digits)
	return n, valid && err == nil && n >= 0
}

// nodeOf returns the node that holds a user's mailbox. Users are spread evenly, so a random
// recipient is equally likely to be on any node.
func nodeOf(user, nodes int) int { return user % nodes }

// newToken returns a random subject prefix for one load. The message number and a dot follow it.
func newToken() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // documented never to fail
	return "covey-paper-" + hex.EncodeToString(b[:]) + "-"
}

// A tally counts a load's messages in the mailboxes. It is safe for concurrent use.
type tally struct {
	token string
	to    []int // the recipient of each message

	mu        sync.Mutex // guards the following fields
	seen      []int
	misplaced int
}

func newTally(token string, to []int) *tally {
	return &tally{token: token, to: to, seen: make([]int, len(to))}
}

// scan counts the messages in text, which comes from the user's mailbox, by finding their subject
// tokens. Each subject must appear only once per copy of the message.
func (t *tally) scan(user int, text []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for {
		i := bytes.Index(text, []byte(t.token))
		if i < 0 {
			return
		}
		text = text[i+len(t.token):]
		digits, _, ok := bytes.Cut(text[:min(len(text), 20)], []byte("."))
		n, err := strconv.Atoi(string(digits))
		if !ok || err != nil || n < 0 || n >= len(t.seen) {
			continue
		}
		t.seen[n]++
		if t.to[n] != user {
			t.misplaced++
		}
	}
}

// err returns an error unless every message was found exactly once, in the right mailbox.
func (t *tally) err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	lost, duplicated := 0, 0
	for _, n := range t.seen {
		switch {
		case n == 0:
			lost++
		case n > 1:
			duplicated++
		}
	}
	if lost+duplicated+t.misplaced > 0 {
		return fmt.Errorf("of %d messages, %d were lost, %d duplicated and %d misplaced", len(t.seen), lost, duplicated, t.misplaced)
	}
	return nil
}
