package powercut

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/test/process"
)

// openMaildrop opens a POP3 session; each user's password is its name.
func openMaildrop(addr, user string) (*mailclient.Conn, error) {
	c, err := mailclient.Server{Addr: addr, Dial: 2 * time.Second}.Connect()
	if err != nil {
		return nil, err
	}
	if _, err := c.Ask("USER "+user+"@example.org", "PASS "+user); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// fetch returns a message's token and the hash of what the sender sent: the lines
// that delivery put in front are cut off.
func fetch(c *mailclient.Conn, number int) (token string, sum [sha256.Size]byte, err error) {
	if _, err := c.Ask(fmt.Sprint("RETR ", number)); err != nil {
		return "", sum, err
	}
	text, err := c.Text()
	if err != nil {
		return "", sum, err
	}
	i := strings.Index(text, "Subject: ")
	if i < 0 {
		return "", sum, fmt.Errorf("message %d has no subject: %q", number, text[:min(len(text), 200)])
	}
	token, _, _ = strings.Cut(text[i+len("Subject: "):], "\r\n")
	return token, sha256.Sum256([]byte(text[i:])), nil
}

// eater deletes a few messages of each user now and then until stop closes, so
// that there is something to compact.
func (l *ledger) eater(addr string, users []string, stop <-chan struct{}) {
	for k := 0; ; k++ {
		select {
		case <-stop:
			return
		case <-time.After(50 * time.Millisecond):
		}
		// The node may be dying: what was not acknowledged stays as it is.
		_ = l.eat(addr, users[k%len(users)])
	}
}

func (l *ledger) eat(addr, user string) error {
	c, err := openMaildrop(addr, user)
	if err != nil {
		return err
	}
	defer c.Close()
	list, err := c.Drops()
	if err != nil {
		return err
	}
	var tokens []string
	for _, d := range list[:len(list)*2/3] {
		token, _, err := fetch(c, d.Number)
		if err != nil {
			return err
		}
		if _, err := c.Ask(fmt.Sprint("DELE ", d.Number)); err != nil {
			return err
		}
		tokens = append(tokens, token)
	}
	l.mark(tokens, func(x *letter) { x.dying = true })
	if _, err := c.Ask("QUIT"); err != nil {
		return err
	}
	l.mark(tokens, func(x *letter) { x.deleted = true })
	return nil
}

func (l *ledger) mark(tokens []string, fn func(*letter)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range tokens {
		if x := l.sent[t]; x != nil {
			fn(x)
		}
	}
}

// verify reads every maildrop and compares it with what the clients were told.
func (l *ledger) verify(addr string, users []string) (problems []string, err error) {
	seen := make(map[string]int)
	for _, user := range users {
		c, err := openMaildrop(addr, user)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		list, err := c.Drops()
		if err != nil {
			return nil, err
		}
		for _, d := range list {
			token, sum, err := fetch(c, d.Number)
			if err != nil {
				return nil, err
			}
			seen[token]++
			problems = append(problems, l.judge(user, d.UIDL, token, sum)...)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for token, x := range l.sent {
		switch n := seen[token]; {
		case n > 1:
			problems = append(problems, fmt.Sprintf("%s is there %d times", token, n))
		case n == 0 && x.acked && !x.dying:
			problems = append(problems, fmt.Sprintf("%s of %s was acknowledged at %s and is lost", token, x.user, x.ackedAt.Format(stamp)))
		case n == 1 && x.deleted:
			problems = append(problems, fmt.Sprintf("%s of %s was deleted and is back", token, x.user))
		}
	}
	return problems, nil
}

// mustVerify ends the test unless the node has exactly the mail that the ledger expects.
func (l *ledger) mustVerify(t *testing.T, node *process.Node) {
	t.Helper()
	if problems, err := l.verify(node.Addr("pop3"), users); err != nil || len(problems) > 0 {
		t.Fatalf("verify: %v %q\n%s", err, problems, node.Log())
	}
}

// judge compares one stored message with the ledger.
func (l *ledger) judge(user, uidl, token string, sum [sha256.Size]byte) (problems []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.sent[token]
	if x == nil || x.user != user {
		return []string{fmt.Sprintf("%s has a message %q that no one sent there", user, token)}
	}
	if x.sum != sum {
		problems = append(problems, fmt.Sprintf("%s of %s has other bytes than were sent", token, user))
	}
	key := user + "/" + uidl
	if was, ok := l.uids[key]; ok && was != token {
		problems = append(problems, fmt.Sprintf("UID %s of %s was %s and is %s", uidl, user, was, token))
	}
	l.uids[key] = token
	return problems
}
