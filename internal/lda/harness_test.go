package lda

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"go.uber.org/goleak"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience is how long a test waits for what must happen.
const patience = servertest.Timeout

// A node is an LMTP server that takes mail for example.org.
type node struct {
	addr  string            // as [listen] lmtp has it
	rcpt  map[string]string // replies to RCPT other than 250, by local part
	final map[string]string // and to the message

	mu  sync.Mutex // guards got
	got []message
}

type message struct {
	from string
	to   []string
	data string
}

func newNode(t *testing.T) *node {
	t.Helper()
	n := &node{rcpt: map[string]string{}, final: map[string]string{}}
	path := filepath.Join(t.TempDir(), "lmtp.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	n.addr = "unix:" + path
	srv := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &session{node: n}, nil }))
	srv.LMTP, srv.Domain, srv.EnableSMTPUTF8, srv.MaxMessageBytes = true, "node.example.org", true, 1<<20
	srv.ErrorLog = log.New(io.Discard, "", 0)
	var wg sync.WaitGroup
	wg.Go(func() { _ = srv.Serve(l) }) // until it is closed
	t.Cleanup(func() {
		l.Close() // the server may not know it yet
		srv.Close()
		wg.Wait()
	})
	return n
}

func (n *node) messages() []message {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.got
}

// A session implements smtp.LMTPSession.
type session struct {
	*node
	message
}

func (s *session) Reset()        { s.message = message{} }
func (s *session) Logout() error { return nil }

func (s *session) Mail(from string, _ *smtp.MailOptions) error {
	s.from = from
	return nil
}

func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	local, _, _ := strings.Cut(to, "@")
	if err := refusal(s.rcpt[local]); err != nil {
		return err
	}
	s.to = append(s.to, to)
	return nil
}

func (s *session) Data(io.Reader) error { return errors.New("not by LMTP") }

func (s *session) LMTPData(r io.Reader, status smtp.StatusCollector) error {
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	s.data = string(b)
	s.mu.Lock()
	s.got = append(s.got, s.message)
	s.mu.Unlock()
	for _, to := range s.to {
		local, _, _ := strings.Cut(to, "@")
		status.SetStatus(to, refusal(s.final[local]))
	}
	return nil
}

// refusal returns the error for a reply such as "550 5.1.1 No such user", nil for "".
func refusal(text string) error {
	if text == "" {
		return nil
	}
	r := newReply(int(text[0]-'0')*100+int(text[1]-'0')*10+int(text[2]-'0'), text[4:])
	class, subject, detail := r.status()
	_, rest, _ := strings.Cut(r.first(), " ")
	return &smtp.SMTPError{Code: r.code, EnhancedCode: smtp.EnhancedCode{class, subject, detail}, Message: rest}
}

// A result is what a run of the agent gave.
type result struct {
	code     int
	out, err string
}

// quick are waits for tests in which a server hangs, whatever else takes too long.
var quick = timeouts{locate: 200 * time.Millisecond, connect: 200 * time.Millisecond, command: 200 * time.Millisecond, final: 200 * time.Millisecond, input: 200 * time.Millisecond, grace: patience}

// run runs the agent beside a node at addr.
func run(t *testing.T, addr string, in io.Reader, args ...string) result {
	t.Helper()
	return runWith(t, Invocation{In: in, Args: args}, map[string]string{"COVEY_LISTEN_LMTP": addr})
}

func runWith(t *testing.T, c Invocation, env map[string]string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return runIn(ctx, c, env)
}

func runIn(ctx context.Context, c Invocation, env map[string]string) result {
	var out, errs bytes.Buffer
	c.Name, c.Out, c.Err = "covey-deliver", &out, &errs
	c.Getenv = func(name string) (string, bool) {
		if name == "COVEY_NODE_DATA" && env[name] == "" {
			return "/nowhere", true // so that no test reads this machine's configuration
		}
		v, ok := env[name]
		return v, ok
	}
	code := Run(ctx, c)
	return result{code, out.String(), errs.String()}
}
