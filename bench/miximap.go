package bench

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
)

// An action is one step that a mail client performs while its user reads mail.
type action int

const (
	actStatus action = iota
	actIdle
	actQuota
	actHeaders
	actBody
	actNoop
	actUnseen
	actDeleted
	actSelect
	actSeen
	actList
	actReselect
	actCheck
	actExpunge
)

// actionWeights are the relative frequencies of the actions in Apache James's Gatling scenario for
// Thunderbird. APPEND is omitted, because that scenario uses it only to simulate delivery.
var actionWeights = distribution{
	{int(actStatus), 30}, {int(actIdle), 15}, {int(actQuota), 9}, {int(actHeaders), 9}, {int(actBody), 9}, {int(actNoop), 8},
	{int(actUnseen), 2}, {int(actDeleted), 2}, {int(actSelect), 2}, {int(actSeen), 2}, {int(actList), 1}, {int(actReselect), 1},
	{int(actCheck), 1}, {int(actExpunge), 1},
}

// An imapClient simulates a mail client for one IMAP session.
type imapClient struct {
	*mixSession
	s       *imapSession
	user    int
	caps    string   // server capabilities
	uids    []string // UIDs in the mailbox when it was selected
	last    uint64   // highest UID seen so far
	actions int      // actions completed
}

// maxUIDs limits the number of UIDs that an imapClient tracks.
const maxUIDs = 10_000

// runIMAP runs the IMAP session of a mail client that leaves mail on the server.
func (v *mixSession) runIMAP(ctx context.Context) error {
	user, release, ok := v.mailboxes.acquire(v.stream, v.rng)
	if !ok {
		return errAllOpen
	}
	defer release()
	b := v.newIMAPClient(user)
	return v.reconnecting(ctx, func() error { return b.readMail(ctx) })
}

// readMail connects and performs the session's remaining actions.
func (b *imapClient) readMail(ctx context.Context) error {
	defer b.s.close()
	if err := b.begin(ctx, b.planned); err != nil {
		return err
	}
	if err := b.trimMailbox(ctx); err != nil {
		return err
	}
	for ; b.actions < b.profile.actions; b.actions++ {
		if !ctxtime.Sleep(b.loadCtx, b.compressed(2+16*b.rng.Float64())) {
			break // the load is over
		}
		if err := b.perform(ctx, action(actionWeights.draw(b.rng))); err != nil {
			return err
		}
	}
	return b.doAll(ctx, "CLOSE", "LOGOUT")
}

func (v *mixSession) newIMAPClient(user int) *imapClient {
	return &imapClient{mixSession: v, user: user, s: &imapSession{cfg: v.reading, users: v.names, to: v.target(v.reading, int(v.number.Add(1)))}}
}

// begin connects, logs in and sends the commands that mail clients send at startup.
func (b *imapClient) begin(ctx context.Context, planned time.Time) error {
	c, err := dial(ctx, &b.s.cfg, b.s.to)
	if err == nil {
		b.s.use(c)
		b.attach(c, b.s.cfg.Timeout)
		err = b.s.greeting()
	}
	b.observe(ctx, imapConnect, planned, 0, err)
	if err == nil {
		err = b.capabilities(ctx)
	}
	if err != nil {
		return err
	}
	began := time.Now()
	err = b.s.authenticate(b.user)
	b.observe(ctx, login, began, 0, err)
	if err != nil {
		return err
	}
	if err = b.capabilities(ctx); err != nil { // capabilities change after login
		return err
	}
	var commands []string
	if b.offers("ENABLE") && b.offers("UTF8=ACCEPT") {
		commands = append(commands, "ENABLE UTF8=ACCEPT")
	}
	if b.offers("NAMESPACE") {
		commands = append(commands, "NAMESPACE")
	}
	commands = append(commands, `LIST "" *`, `LSUB "" *`)
	if b.offers("ACL") {
		commands = append(commands, "MYRIGHTS INBOX")
	}
	if err = b.doAll(ctx, append(commands, "SELECT INBOX")...); err != nil {
		return err
	}
	b.uids, b.last = b.uids[:0], 0
	err = b.do(ctx, "FETCH flags", "UID FETCH 1:* (UID FLAGS)", func() {
		if uid, ok := uidOf(b.s.r.text); ok && len(b.uids) < maxUIDs {
			b.uids = append(b.uids, uid)
		}
	})
	b.s.newMail = false
	if err == nil {
		b.down.end()
	}
	return err
}

func (b *imapClient) capabilities(ctx context.Context) error {
	return b.do(ctx, "CAPABILITY", "CAPABILITY", func() {
		if rest, ok := bytes.CutPrefix(b.s.r.text, []byte("* CAPABILITY ")); ok {
			b.caps = " " + strings.ToUpper(string(rest)) + " "
		}
	})
}

func (b *imapClient) offers(capability string) bool {
	return strings.Contains(b.caps, " "+capability+" ")
}

// do runs a command and records its latency.
func (b *imapClient) do(ctx context.Context, step, text string, untagged ...func()) error {
	f, size := imapCommand, int64(0)
	if step == "FETCH body" {
		f = imapFetch
	}
	began := time.Now()
	err := b.s.command(step, text, func() {
		size += b.s.r.literal
		b.s.noteExists()
		if uid, ok := uidOf(b.s.r.text); ok {
			n, _ := strconv.ParseUint(uid, 10, 32) // validated by uidOf
			b.last = max(b.last, n)
		}
		for _, fn := range untagged {
			fn()
		}
	})
	b.observe(ctx, f, began, size, err)
	return err
}

// doAll runs commands in order. It stops at the first failure, so that a single problem is not
// counted as several failures.
func (b *imapClient) doAll(ctx context.Context, commands ...string) error {
	for _, text := range commands {
		step, _, _ := strings.Cut(text, " ")
		if err := b.do(ctx, step, text); err != nil {
			return err
		}
	}
	return nil
}

// trimMailbox deletes the oldest messages, leaving profile.keeps, so that mailboxes do not grow.
func (b *imapClient) trimMailbox(ctx context.Context) error {
	excess := len(b.uids) - b.profile.keeps
	if excess <= 0 {
		return nil
	}
	old := b.uids[0] + ":" + b.uids[excess-1]
	err := b.do(ctx, "STORE", "UID STORE "+old+` +FLAGS.SILENT (\Deleted)`)
	if err == nil {
		err = b.do(ctx, "EXPUNGE", "EXPUNGE")
	}
	b.mail.addDeletedOnce(b.user, b.uids[:excess], err)
	b.uids = b.uids[excess:]
	return err
}

func (b *imapClient) perform(ctx context.Context, a action) error {
	uid := "1"
	if len(b.uids) > 0 {
		uid = b.uids[b.rng.IntN(len(b.uids))]
	}
	switch a {
	case actStatus:
		return b.do(ctx, "STATUS", "STATUS INBOX (MESSAGES UIDNEXT UIDVALIDITY UNSEEN)")
	case actIdle:
		return b.idle(ctx, b.compressed(2+16*b.rng.Float64()))
	case actQuota:
		if b.offers("QUOTA") {
			return b.do(ctx, "GETQUOTAROOT", "GETQUOTAROOT INBOX")
		}
		return nil
	case actHeaders:
		return b.do(ctx, "FETCH headers", "UID FETCH 1:* (UID FLAGS RFC822.SIZE BODY.PEEK[HEADER.FIELDS (FROM TO SUBJECT DATE)])")
	case actBody:
		return b.do(ctx, "FETCH body", "UID FETCH "+uid+" (UID BODY[])")
	case actUnseen:
		return b.do(ctx, "SEARCH", "UID SEARCH UNSEEN")
	case actDeleted:
		return b.do(ctx, "SEARCH", "UID SEARCH DELETED")
	case actSelect:
		return b.do(ctx, "SELECT", "SELECT INBOX")
	case actSeen:
		return b.do(ctx, "STORE", "UID STORE "+uid+` +FLAGS (\Seen)`)
	case actList:
		return b.do(ctx, "LIST", `LIST "" *`)
	case actReselect:
		if b.offers("UNSELECT") {
			return b.doAll(ctx, "UNSELECT", "SELECT INBOX")
		}
		return nil
	case actCheck:
		return b.do(ctx, "CHECK", "CHECK")
	case actExpunge:
		return b.do(ctx, "EXPUNGE", "EXPUNGE")
	}
	return b.do(ctx, "NOOP", "NOOP")
}

// idle stays in IDLE (RFC 2177) for d, or until the load step ends.
func (b *imapClient) idle(ctx context.Context, d time.Duration) error {
	if !b.offers("IDLE") {
		return nil
	}
	began := time.Now()
	err := b.s.startIdle()
	b.observe(ctx, imapCommand, began, 0, err)
	if err != nil {
		return err
	}
	ctxtime.Sleep(b.loadCtx, d)
	return b.endIdle(ctx)
}

func (b *imapClient) endIdle(ctx context.Context) error {
	began := time.Now()
	err := b.s.endIdle()
	b.observe(ctx, imapCommand, began, 0, err)
	return err
}

// stayIdle keeps a session in IDLE until the load ends and fetches new mail as it arrives, like a
// phone or an open mail client.
func (b *imapClient) stayIdle(ctx context.Context) error {
	defer b.s.close()
	if err := b.begin(ctx, time.Now()); err != nil {
		return err
	}
	if !b.offers("IDLE") {
		return rejected("IDLE", "not supported by the server")
	}
	for b.loadCtx.Err() == nil {
		began := time.Now()
		b.inWindow = b.measured(began)
		if err := b.s.startIdle(); err != nil {
			b.downSince(began)
			return err
		}
		if err := b.waitInIdle(ctx); err != nil {
			return err
		}
		b.inWindow = b.measured(time.Now())
		silent := !b.s.newMail
		err := b.endIdle(ctx)
		if err == nil && b.loadCtx.Err() != nil {
			err = b.do(ctx, "NOOP", "NOOP")
		}
		if err != nil {
			if silent {
				b.downSince(began)
			}
			return err
		}
		for b.s.newMail { // mail announced during a FETCH is not announced again in IDLE
			b.s.newMail = false
			if err := b.do(ctx, "FETCH body", "UID FETCH "+strconv.FormatUint(b.last+1, 10)+":* (UID FLAGS BODY.PEEK[])"); err != nil {
				return err
			}
		}
	}
	return nil
}

// waitInIdle is like waitForMail, but also returns when the load ends. The connection stays usable
// until ctx ends.
func (b *imapClient) waitInIdle(ctx context.Context) error {
	interrupted := make(chan struct{})
	stop := context.AfterFunc(b.loadCtx, func() {
		b.s.c.interrupt()
		close(interrupted)
	})
	b.idling = true
	err := b.s.waitForMail()
	b.idling = false
	if !stop() {
		<-interrupted
		b.s.c.resume(ctx)
	}
	return err
}

// downSince dates the downtime of a broken session from the server's last response or from the
// kill, whichever is later.
func (b *imapClient) downSince(lastResponse time.Time) {
	b.down.since = b.outage.began()
	if lastResponse.After(b.down.since) {
		b.down.since = lastResponse
	}
}

// idleUntilDone is like stayIdle, but succeeds if the session lasts until ctx ends. If a node is
// killed, the session must also respond at the end, because a hung session looks like a quiet one.
func (b *imapClient) idleUntilDone(ctx context.Context) error {
	if b.cfg.Kill != nil {
		ctx = b.runCtx
	}
	err := b.stayIdle(ctx)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// startIdleSessions starts the long-lived IDLE sessions, spreading them over the warm-up. They run
// until ctx ends, and reconnect after a failure.
func (p *period) startIdleSessions(ctx context.Context, r *rand.Rand) {
	count := int(float64(p.cfg.Users) * p.profile.idleShare)
	for user := range count {
		rng := rand.New(rand.NewPCG(r.Uint64(), r.Uint64()))
		p.work.Go(func() {
			p.open.Add(1)
			defer p.open.Add(-1)
			at := p.begin.Add(p.cfg.Warmup * time.Duration(user) / time.Duration(count))
			for ctxtime.Sleep(ctx, time.Until(at)) {
				v := &mixSession{period: p, planned: at, rng: rng, inWindow: p.measured(at)}
				b := v.newIMAPClient(user)
				err := v.reconnecting(p.runCtx, func() error { return b.idleUntilDone(ctx) })
				v.end(err == nil || p.measured(time.Now()), err)
				at = time.Now().Add(time.Second)
			}
		})
	}
}

// uidOf returns the UID of a FETCH response.
func uidOf(line []byte) (uid string, ok bool) {
	_, rest, ok := bytes.Cut(line, []byte("UID "))
	if !ok || !bytes.HasPrefix(line, []byte("* ")) {
		return "", false
	}
	n := 0
	for n < len(rest) && rest[n] >= '0' && rest[n] <= '9' {
		n++
	}
	if _, err := strconv.ParseUint(string(rest[:n]), 10, 32); err != nil {
		return "", false
	}
	return string(rest[:n]), true
}

// startIdle sends IDLE and waits for the continuation request.
func (s *imapSession) startIdle() error {
	s.tag++
	if err := s.c.send("b", strconv.Itoa(s.tag), " IDLE\r\n"); err != nil {
		return connFailure("IDLE", err)
	}
	for {
		if err := s.r.next(); err != nil {
			return connFailure("IDLE", err)
		}
		switch {
		case bytes.HasPrefix(s.r.text, []byte("+")):
			return nil
		case !bytes.HasPrefix(s.r.text, []byte("* ")):
			return rejected("IDLE", string(s.r.text))
		}
		s.noteExists()
	}
}

// noteExists sets newMail if the last response was EXISTS.
func (s *imapSession) noteExists() {
	s.newMail = s.newMail || bytes.HasSuffix(s.r.text, []byte(" EXISTS"))
}

// waitForMail waits until the server announces new mail or the connection's deadline expires.
func (s *imapSession) waitForMail() error {
	for !s.newMail {
		err := s.r.next()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded) && len(s.r.text) == 0: // timed out between responses
			return nil
		case err != nil:
			return connFailure("IDLE", err)
		}
		s.noteExists()
	}
	return nil
}

// endIdle sends DONE and waits for the tagged response.
func (s *imapSession) endIdle() error {
	if err := s.c.send("DONE\r\n"); err != nil {
		return connFailure("IDLE", err)
	}
	tag := []byte("b" + strconv.Itoa(s.tag) + " ")
	for {
		if err := s.r.next(); err != nil {
			return connFailure("IDLE", err)
		}
		if rest, ok := bytes.CutPrefix(s.r.text, tag); ok {
			return status("IDLE", rest)
		}
		s.noteExists()
	}
}
