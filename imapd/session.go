package imapd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/inflate"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/mailbox"
)

const (
	// maxFaults is how many commands in a row may be refused.
	maxFaults = 50
	// closeTime is what the last lines of a session have to get out.
	closeTime = 5 * time.Second
	// readBuffer is how many octets a session reads ahead.
	readBuffer = 512
	// opTime bounds a single operation on a mailbox, but for those that may change many
	// messages, and take their time.
	opTime = 30 * time.Second
)

// sessionLimits bound a command after login.
func sessionLimits() limits {
	return limits{line: 48 << 10, literal: 4096, literals: 100, octets: 64 << 10, depth: 100}
}

// A session does the commands of one connection that is logged in, one after the other,
// in a goroutine of its own. Only that writes to the connection.
type session struct {
	server  *Server
	conn    net.Conn
	login   login
	account *mailbox.Account
	ctx     context.Context // ends when the session is to end
	cancel  context.CancelFunc
	since   time.Time
	count   int    // commands
	tag     string // of the command under way; empty: there is none

	memory *memory.Reservation // of the current command

	in      scanner
	lost    error       // why nothing more can be read
	last    *imap.Error // BYE once the command under way is answered
	over    bool        // BYE was said
	faults  int
	watched bool // see watch

	packing bool            // COMPRESS is being answered
	inflate *inflate.Reader // nil: what comes is not compressed
	packed  int             // count when that began

	notice *notice // what NOTIFY has set; nil: there was none

	output
	selection
	enabled

	mu       sync.Mutex // guards what follows and the read deadline
	stopping bool
}

func newSession(s *Server, conn net.Conn, l login) *session {
	a := l.Account
	c := &session{
		server: s, conn: conn, login: l, since: time.Now(), account: s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota),
		output: output{w: conn, buffers: &s.buffers, patience: s.cfg.WriteTime},
	}
	c.memory = s.cfg.Memory.Empty()
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.in = scanner{
		br:      bufio.NewReaderSize(io.MultiReader(bytes.NewReader(l.Leftover), conn), readBuffer),
		max:     sessionLimits(),
		more:    c.goAhead,
		message: isMessage,
	}
	return c
}

// goAhead asks the peer for a literal. A failure shows at the next read.
func (s *session) goAhead() error {
	s.line("+ go ahead")
	s.write()
	return nil
}

// run does commands until the session ends.
func (s *session) run() {
	defer s.end()
	var err error
	for err == nil && !s.over {
		err = s.command()
	}
	if e := s.parting(err); e != nil {
		s.respond("", e)
	}
}

// end is the last thing of a session, also of one that panicked.
func (s *session) end() {
	if v := recover(); v != nil {
		s.server.cfg.Logger.Error("panic in imap session", "session", s.login.Session, "panic", v, "stack", string(debug.Stack()))
		s.broken = true // nothing sensible left to say
	}
	s.memory.Release()
	s.unselect()
	s.ignore()
	s.patience = closeTime
	s.flush()
	s.cancel()
	serve.HearOut(s.conn)
	_ = s.conn.Close() // nothing left to say to it
	s.server.ended(s)
}

// command reads a command, does it and answers it. An error ends the session.
func (s *session) command() error {
	f, err := s.next()
	if err != nil {
		return err
	}
	if s.server.expelled(s.login.Account) {
		return expelled()
	}
	s.hold()
	cmd := parseCommand(f.text)
	cmd.enabled = s.enabled
	if f.err != nil {
		cmd.err = f.err
	}
	cmd.literal = s.arriving(f.message)
	s.tag = cmd.tag
	if f.fatal {
		s.last = bye(f.err.Code, f.err.Text)
	}
	if s.count++; s.inflated() {
		return bye("", "Compressed data with too many commands")
	}
	if s.uidOnly && numbered[cmd.name] {
		cmd.fail(uidRequired())
	}
	if do := verbs[cmd.name]; do != nil && cmd.err == nil {
		err = do(s, cmd)
	} else {
		cmd.fail(bad("Unknown command"))
		err = cmd.err
	}
	cmd.skip(s)
	if s.lost != nil {
		return s.lost
	}
	return s.answer(cmd, err)
}

// next waits for a command and reads it.
func (s *session) next() (frame, error) {
	s.tag = ""
	s.flush()
	s.memory.Release()
	if s.packing {
		s.pack()
	}
	if err := s.attend(); err != nil {
		return frame{}, err
	}
	s.await(s.server.cfg.ReadTime)
	f, err := s.in.next()
	if f.message == nil {
		f.text = bytes.TrimRight(f.text, " ")
	}
	return f, err
}

// answer ends a command: with the news, if it went well or has found some, and a tagged response.
// What a refused STORE has found would else be told after later flags.
func (s *session) answer(cmd *command, err error) error {
	if cmd.err == nil {
		s.faults = 0
		s.server.cfg.Metrics.Commands.WithLabelValues(cmd.name).Inc()
	} else {
		s.server.cfg.Metrics.Refused.WithLabelValues(refusalReason(cmd.err)).Inc()
		if s.faults++; s.faults == maxFaults {
			s.last = bye("", fmt.Sprintf("Too many bad commands, at most %d", maxFaults))
		}
	}
	e := okay(cmd.name + " completed")
	if err != nil {
		e = s.explain(cmd.name, err)
	}
	if s.broken {
		return io.ErrClosedPipe
	}
	if ok := e.Type == imap.StatusResponseTypeOK; ok || e.Type == imap.StatusResponseTypeNo && len(s.pending) > 0 {
		if err := s.news(cmd); err != nil {
			return err
		}
		if ok {
			s.synced(e)
		}
	}
	if e.Type == imap.StatusResponseTypeBye {
		return e
	}
	s.respond(cmd.tag, e)
	if s.last != nil {
		return s.last
	}
	return nil
}

// refusalReason keeps what a peer sends out of metric labels.
func refusalReason(e *imap.Error) string {
	if e.Type == imap.StatusResponseTypeBad {
		return "bad"
	}
	return "no"
}

// explain is reply, and writes down what the client is not told, unless it has gone.
// After an unknown outcome the session ends without an answer to the command.
func (s *session) explain(op string, err error) *imap.Error {
	e := reply(err)
	untold := e.Code == imap.ResponseCodeServerBug || e.Code == imap.ResponseCodeUnavailable
	if untold && s.ctx.Err() == nil {
		s.server.cfg.Logger.Warn("imap command failed", "session", s.login.Session, "command", op, "err", err)
	}
	if errors.Is(err, covey.Unknown) {
		return unknownOutcome()
	}
	return e
}

// op returns the context of a single operation.
func (s *session) op() (context.Context, context.CancelFunc) {
	return context.WithTimeout(s.ctx, opTime)
}

// await sets how long the peer may take for what is read next.
func (s *session) await(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		_ = s.conn.SetReadDeadline(time.Now().Add(d)) // a closed connection shows at the read
	}
}

// watch reads ahead while the session is busy, and calls then with what came of it: nil
// for input. Nobody may read before stop, which waits for the call, has returned.
func (s *session) watch(then func(error)) (stop func()) {
	done := make(chan struct{})
	s.watched = true
	s.await(s.server.cfg.IdleTime)
	go func() {
		defer close(done)
		_, err := s.in.br.Peek(1)
		then(err)
	}()
	return func() {
		_ = s.conn.SetReadDeadline(time.Unix(1, 0)) // the next read sets its own
		<-done
		s.watched = false
	}
}

// stop makes the session end with BYE once the command under way is done.
func (s *session) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	_ = s.conn.SetReadDeadline(time.Unix(1, 0)) // as in await
}

func (s *session) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// abort makes the session end now. It does not wait, nor for a write under way.
func (s *session) abort() {
	s.cancel()
	_ = s.conn.Close() // the session's goroutine notices
}

// parting returns the BYE for a session that ends with err, nil if the peer has gone or
// has had one.
func (s *session) parting(err error) *imap.Error {
	var said *imap.Error
	var timeout net.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &said):
		return said
	case s.isStopping() && s.server.expelled(s.login.Account):
		return expelled()
	case s.isStopping() && !s.server.isStopping():
		return bye(imap.ResponseCodeUnavailable, "Mailboxes are not served by this node any more, log in again")
	case s.isStopping():
		return bye(imap.ResponseCodeUnavailable, "Server shutting down")
	case errors.As(err, &timeout) && timeout.Timeout():
		return bye("", "Autologout; idle for too long")
	case errors.Is(err, covey.Invalid):
		return bye("", "Compressed data that makes no sense")
	case s.deflate != nil && s.login.ended == nil:
		// The front may have stopped, and cannot say so where all is compressed.
		if s.server.expelled(s.login.Account) {
			return expelled()
		}
		return bye(imap.ResponseCodeUnavailable, "Server shutting down")
	}
	return nil
}

// expelled reports whether the account was removed or disabled since its log-in, or
// has another password. If that cannot be told, the session goes on.
func (s *Server) expelled(a directory.Account) bool {
	return errors.Is(s.cfg.Logons.Allowed(context.Background(), a), covey.Denied)
}

func expelled() *imap.Error {
	return bye("", "Account is disabled, has another password or was logged out")
}
