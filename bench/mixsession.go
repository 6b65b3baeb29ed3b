package bench

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
)

// A mixSession is one session of a simulated user or remote server.
type mixSession struct {
	*period
	stream   stream
	planned  time.Time
	inWindow bool // the session started within the measurement window
	rng      *rand.Rand
	addr     string // the server address that accepted the connection
	down     downtime
	retrying bool                         // the kill has interrupted the session
	idling   bool                         // waiting for mail in IDLE, which is not a stall
	lastKind requestKind                  // of the most recent request
	sign     func([]byte) ([]byte, error) // see MixConfig.Sign; nil for unsigned mail
}

// run runs the session and records the result.
func (v *mixSession) run(ctx context.Context) {
	var err error
	switch {
	case v.stream == fromUsers || v.stream == fromRemote:
		err = v.send(ctx)
	case v.profile.protocol == IMAP:
		err = v.runIMAP(ctx)
	default:
		err = v.runPOP3(ctx)
	}
	v.end(v.inWindow, replaceIfCanceled(ctx, err))
}

func (v *mixSession) end(measured bool, err error) {
	v.rec.session(measured, time.Since(v.planned), err)
	if measured && err != nil && !isInterrupt(err) && v.addr != "" {
		v.rec.addFailedAt(v.addr)
	}
}

// observe records one request that started at began.
func (v *mixSession) observe(ctx context.Context, f requestKind, began time.Time, size int64, err error) {
	v.lastKind = f
	if f != delivery && v.excused(err) { // reported as downtime instead
		if size == 0 { // during a transfer, the client was still being served
			v.down.start(began)
		}
		return
	}
	if v.retrying && !v.down.since.IsZero() { // part of the interrupted request's time
		return
	}
	if v.inWindow {
		v.rec.observe(f, time.Since(began), size, replaceIfCanceled(ctx, err))
	}
}

// attach sets up a new connection of the session.
func (v *mixSession) attach(c *conn, timeout time.Duration) {
	v.addr = c.addr
	if v.cfg.Kill != nil {
		c.onWait = v.addWait
	}
	c.throttle(v.loadCtx, v.lineRate(), timeout)
}

// lineRate picks the speed of the session's connection in bytes per second. 0 means no limit.
func (v *mixSession) lineRate() int {
	if v.stream == fromRemote || v.rng.Float64() >= v.profile.modemShare {
		return 0
	}
	return modemRate
}

// recipients picks the recipients of a message. Users send to local and remote recipients; remote
// servers send only to local ones.
func (v *mixSession) recipients() (local []int, remote []string) {
	chosen := make(map[int]bool)
	for range v.profile.recipients.draw(v.rng) {
		if v.stream == fromUsers && v.rng.Float64() < v.profile.remoteShare {
			to := v.remote.unmeasuredAddress()
			if v.inWindow || v.cfg.Kill != nil {
				to = v.remote.trackedAddress(v.inWindow)
			}
			remote = append(remote, to)
			continue
		}
		if user := v.rng.IntN(v.cfg.Users); !chosen[user] { // skip duplicates
			chosen[user] = true
			local = append(local, user)
		}
	}
	return local, remote
}

// send sends one message and, for a sample of messages, measures the delivery time.
func (v *mixSession) send(ctx context.Context) error {
	local, remote := v.recipients()
	cfg, sender := v.incoming, 0
	if v.stream == fromUsers {
		cfg, sender = v.outgoing, v.rng.IntN(v.cfg.Users)
		cfg.From = v.names.address(sender)
	} else {
		v.sign = v.cfg.Sign
	}
	number := v.number.Add(1)
	s := &smtpSession{cfg: cfg, users: v.names, to: v.target(cfg, int(number)), compose: newComposer(cfg, v.text, v.id, int(number))}
	s.compose.size = v.profile.sizes.draw(v.rng)
	defer s.close()
	probed := -1
	if v.inWindow && len(local) > 0 && v.rng.Float64() < v.cfg.Probes && v.reserve(local) {
		probed = local[0]
		defer v.mailboxes.free(probed)
	}
	to := remote
	for _, user := range local {
		to = append(to, v.names.address(user))
	}
	err := v.reconnecting(ctx, func() error {
		s.close()
		if err := v.open(ctx, s, sender); err != nil {
			return s.quitAfter(err)
		}
		err := v.message(ctx, s, to, number)
		v.mail.addSent(local, err)
		return s.quitAfter(err)
	})
	if err != nil {
		return err
	}
	acceptedAt := time.Now()
	v.remote.markAccepted(remote)
	_, err = s.command("QUIT", "QUIT\r\n")
	if v.excused(err) {
		err = nil // the message was accepted, so the user notices nothing
	}
	s.close()
	if probed >= 0 {
		v.probe(probed, number, acceptedAt)
	}
	return err
}

// reserve reserves the first recipient's mailbox for a delivery probe. If that mailbox is in use,
// it substitutes another recipient.
func (v *mixSession) reserve(local []int) bool {
	const maxAttempts = 100
	for range maxAttempts {
		if v.mailboxes.reserve(local[0]) {
			return true
		}
		if user := v.rng.IntN(v.cfg.Users); !slices.Contains(local, user) {
			local[0] = user
		}
	}
	return false
}

// open connects, sends EHLO and logs in if required.
func (v *mixSession) open(ctx context.Context, s *smtpSession, user int) error {
	c, err := dial(ctx, &s.cfg, s.to)
	if err == nil {
		s.c = c
		v.attach(c, s.cfg.Timeout)
		_, err = s.expect("greeting", 2)
	}
	v.observe(ctx, smtpConnect, v.planned, 0, err)
	if err != nil {
		return err
	}
	began := time.Now()
	err = s.handshake(user)
	if s.cfg.Auth {
		v.observe(ctx, smtpLogin, began, 0, err)
	}
	return err
}

// message runs one SMTP transaction.
func (v *mixSession) message(ctx context.Context, s *smtpSession, to []string, number int64) error {
	if _, err := s.command("MAIL", "MAIL FROM:<", s.from, ">\r\n"); err != nil {
		return err
	}
	for _, address := range to {
		began := time.Now()
		if _, err := s.command("RCPT", "RCPT TO:<", address, ">\r\n"); err != nil {
			v.down.start(began)
			return err
		}
	}
	began := time.Now()
	size, err := v.data(s, to[0], number)
	v.observe(ctx, smtpData, began, int64(size), err)
	return err
}

func (v *mixSession) data(s *smtpSession, to string, number int64) (size int, err error) {
	size = s.compose.size
	if err = s.c.send("DATA\r\n"); err != nil {
		return size, connFailure("DATA", err)
	}
	if _, err = s.expect("DATA", 3); err != nil {
		return size, err
	}
	v.down.end()
	if size, err = v.write(s, number, to); err == nil {
		err = s.c.send(".\r\n")
	}
	if err != nil {
		return s.compose.size, connFailure("send message", err)
	}
	sent := time.Now()
	if _, err = s.expect(endOfData, 2); err != nil {
		v.down.start(sent)
	}
	return size, err
}

// write writes a message without the final dot, and returns its size.
func (v *mixSession) write(s *smtpSession, number int64, to string) (int, error) {
	if v.sign == nil {
		return s.compose.write(s.c.w, number, to)
	}
	text := bytes.NewBuffer(make([]byte, 0, s.compose.size+lineSize))
	size, _ := s.compose.write(text, number, to) // a Buffer does not fail
	field, err := v.sign(text.Bytes())
	if err != nil {
		return 0, err
	}
	_, _ = s.c.w.Write(field) // write errors are sticky
	_, err = text.WriteTo(s.c.w)
	return len(field) + size, err
}

// probe measures delivery time: it polls a mailbox until the message appears. The server accepted
// the message at time began. Polling continues after the load step, so slow deliveries count too.
func (v *mixSession) probe(user int, number int64, began time.Time) {
	ctx, pause := v.runCtx, 50*time.Millisecond
	s := v.reader(newTarget(v.reading, int(number)))
	for {
		found := false
		err := s.search(ctx, user, v.id, func(n int64) { found = found || n == number })
		if found || time.Since(began) > deliveryLimit || ctx.Err() != nil {
			if found {
				err = nil
			} else if err == nil {
				err = rejected("delivery", "message not found")
			}
			v.observe(ctx, delivery, began, 0, err)
			return
		}
		pause = min(2*pause, 2*time.Second)
		ctxtime.Sleep(ctx, pause)
	}
}

// runPOP3 downloads and deletes all messages in a mailbox via POP3.
func (v *mixSession) runPOP3(ctx context.Context) error {
	user, release, ok := v.mailboxes.acquire(v.stream, v.rng)
	if !ok {
		return errAllOpen
	}
	defer release()
	s := &pop3Session{cfg: v.reading, users: v.names, to: v.target(v.reading, int(v.number.Add(1)))}
	return v.reconnecting(ctx, func() error { return v.download(ctx, s, user) })
}

// download runs one POP3 connection.
func (v *mixSession) download(ctx context.Context, s *pop3Session, user int) error {
	defer s.close()
	c, err := dial(ctx, &s.cfg, s.to)
	if err == nil {
		s.c = c
		v.attach(c, s.cfg.Timeout)
		_, err = s.expect("greeting")
	}
	v.observe(ctx, popConnect, v.planned, 0, err)
	if err != nil {
		return err
	}
	began := time.Now()
	err = s.authenticate(user)
	v.observe(ctx, login, began, 0, err)
	if err != nil {
		return err
	}
	began = time.Now()
	count, err := s.stat()
	v.observe(ctx, popStatus, began, 0, err)
	if err == nil {
		v.down.end()
	}
	var ids []string
	for i := 1; i <= count && err == nil; i++ {
		var id string
		id, err = v.fetch(ctx, s, i)
		ids = append(ids, id)
	}
	if err != nil {
		return err // without QUIT, nothing is deleted (RFC 1939, section 6)
	}
	began = time.Now()
	if _, err = s.command("QUIT", "QUIT\r\n"); err != nil {
		v.down.start(began)
	}
	v.mail.addDeletedOnce(user, ids, err)
	return err
}

// messageID returns the Message-ID of a generated message, or "".
func messageID(head []byte) string {
	_, rest, _ := bytes.Cut(head, []byte("\nMessage-ID: <"))
	id, _, _ := bytes.Cut(rest, []byte(">"))
	return string(id)
}

// fetch retrieves and deletes message i. It returns the Message-ID only if the session may be
// retried, because keeping the text takes memory.
func (v *mixSession) fetch(ctx context.Context, s *pop3Session, i int) (string, error) {
	var head []byte
	var keep *[]byte
	if v.cfg.Kill != nil {
		keep = &head
	}
	began, number := time.Now(), strconv.Itoa(i)
	_, err := s.command("RETR", "RETR ", number, "\r\n")
	size := int64(0) // bytes received, even on error
	if err == nil {
		if size, err = readPOP3Body(s.c.r, keep); err != nil {
			err = connFailure("RETR", err)
		}
	}
	v.observe(ctx, popRetrieve, began, size, err)
	if err != nil {
		return "", err
	}
	began = time.Now()
	_, err = s.command("DELE", "DELE ", number, "\r\n")
	v.observe(ctx, popDelete, began, 0, err)
	return messageID(head), err
}
