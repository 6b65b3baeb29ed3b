package webmail

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/storage"
)

const (
	sessionCookie = "covey_session"
	userCookie    = "covey_user"        // whose session it is, for scripts
	sessionTTL    = 30 * 24 * time.Hour // without use
	renewAfter    = 24 * time.Hour      // a session that is used gets its full time again
	pruneWindow   = time.Minute         // in which a new session has the others counted
	maxSessions   = 100                 // of an account; the one that was used longest ago goes
	maxUserAgent  = 200                 // octets of the browser's name that are kept
)

// A token is what a browser shows: an account and a secret.
type token struct {
	account covey.AccountID
	secret  [32]byte
}

func newToken(id covey.AccountID) token {
	t := token{account: id}
	rand.Read(t.secret[:])
	return t
}

// String returns the value of the cookie.
func (t token) String() string {
	return strconv.FormatUint(uint64(t.account), 36) + "." + base64.RawURLEncoding.EncodeToString(t.secret[:])
}

func parseToken(s string) (token, bool) {
	id, text, _ := strings.Cut(s, ".")
	n, err := strconv.ParseUint(id, 36, 64)
	secret, serr := base64.RawURLEncoding.Strict().DecodeString(text)
	t := token{account: covey.AccountID(n)}
	ok := err == nil && serr == nil && n > 0 && len(secret) == len(t.secret)
	copy(t.secret[:], secret)
	return t, ok
}

// tokenOf returns what a request shows.
func tokenOf(r *http.Request) (token, bool) {
	c, err := r.Cookie(sessionCookie)
	if err != nil {
		return token{}, false
	}
	return parseToken(c.Value)
}

// key is what the session's record is called: who reads the records cannot log in by them.
func (t token) key() string {
	sum := sha256.Sum256(t.secret[:])
	return hex.EncodeToString(sum[:])
}

// cookie returns the cookie for a browser; one that is over is removed there.
func (t token) cookie(c client, age time.Duration) *http.Cookie {
	k := &http.Cookie{Name: sessionCookie, Path: "/", HttpOnly: true, Secure: c.tls, SameSite: http.SameSiteLaxMode, MaxAge: int(age / time.Second)}
	if age > 0 {
		k.Value = t.String()
	} else {
		k.MaxAge = -1
	}
	return k
}

// A session is what its record says.
type session struct {
	started  time.Time
	password [sha256.Size]byte // the sum of the account's password: with another one the session is over
	remote   string            // from where it was last renewed
	agent    string            // the browser, as it calls itself
}

const sessionVersion = 1

// encode returns the value of the record: an octet version, then the fields in order.
func (s *session) encode() []byte {
	b := wire.AppendInt([]byte{sessionVersion}, s.started.Unix())
	b = append(b, s.password[:]...)
	return wire.AppendBytes(wire.AppendBytes(b, s.remote), s.agent)
}

func decodeSession(b []byte) (session, error) {
	r := wire.NewReader(b)
	if r.Byte() != sessionVersion {
		r.Fail("unknown version of a session")
	}
	s := session{started: time.Unix(r.Int(), 0).UTC()}
	copy(s.password[:], r.Raw(len(s.password)))
	s.remote, s.agent = r.String(), r.String()
	return s, r.End()
}

// credentialHash returns a checksum of the account's password hash and session epoch. The epoch keeps a
// session from becoming valid again when an SQL row is changed back.
func credentialHash(c directory.Credentials) [sha256.Size]byte {
	return sha256.Sum256(append([]byte(c.Hash), c.SessionEpoch()...))
}

// sessionChange returns the change that stores a session, with its full time.
func (s *Server) sessionChange(t token, is session) storage.RecordChange {
	return storage.RecordChange{
		Op: storage.PutRecord, Kind: storage.SessionRecord, Key: t.key(), Value: is.encode(), Expires: s.cfg.Now().Add(sessionTTL),
	}
}

// startSession begins a session of an account whose user has just given the password. This may be
// any node.
func (s *Server) startSession(ctx context.Context, a directory.Account, c client, agent string) (token, error) {
	creds, err := s.cfg.Directory.Credentials(ctx, a.Address)
	if err != nil {
		return token{}, err
	}
	t := newToken(a.ID)
	is := session{started: s.cfg.Now(), password: credentialHash(creds), remote: c.remote.String(), agent: textclean.Line(agent, maxUserAgent)}
	mail := s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota)
	err = mail.PutRecords(ctx, s.sessionChange(t, is))
	if errors.Is(err, covey.Limit) { // nobody uses so many; a program may log in again and again
		// Not in one command: that is held against what there is before it.
		if err = mail.PutRecords(ctx, storage.RecordChange{Op: storage.DropRecords, Kind: storage.SessionRecord}); err == nil {
			err = mail.PutRecords(ctx, s.sessionChange(t, is))
		}
	}
	if err == nil && errors.Is(s.cfg.Logon.Allowed(ctx, a), covey.Denied) { // creds have a newer password than was given
		return token{}, errors.Join(errSessionEnded, s.endSession(ctx, t, a.Shard))
	}
	return t, err
}

// endSession ends a session. It may be over.
func (s *Server) endSession(ctx context.Context, t token, shard covey.ShardID) error {
	return s.cfg.Mailboxes.Account(t.account, shard, 0).PutRecords(ctx,
		storage.RecordChange{Op: storage.DropRecord, Kind: storage.SessionRecord, Key: t.key()})
}

// errSessionEnded says that a session is over, or never was.
var errSessionEnded = covey.Errorf(covey.Denied, "the session is over")

// loadSession returns the session of v's ticket and its record, or errSessionEnded if it does not count any more. It
// runs where the account's shard is.
func (v securityHandler) loadSession(ctx context.Context) (storage.Record, session, error) {
	r, err := v.mail.Record(ctx, storage.SessionRecord, v.token.key())
	switch {
	case errors.Is(err, covey.NotFound):
		return r, session{}, errSessionEnded
	case err != nil:
		return r, session{}, err
	}
	is, err := decodeSession(r.Value)
	if err != nil {
		return r, is, err
	}
	creds, err := v.s.cfg.Directory.Credentials(ctx, v.account.Address)
	switch {
	case errors.Is(err, covey.NotFound):
		return r, is, errSessionEnded
	case err != nil:
		return r, is, err
	}
	if creds.ID != v.account.ID || creds.Disabled || creds.Hash == "" || credentialHash(creds) != is.password || !v.s.cfg.Now().Before(r.Expires) {
		return r, is, errSessionEnded
	}
	return r, is, nil
}

// checkSession is stands for a request that somebody has made, and renews the session now and then.
func (v securityHandler) checkSession(ctx context.Context) error {
	r, is, err := v.loadSession(ctx)
	if err != nil {
		return err
	}
	now := v.s.cfg.Now()
	var changes []storage.RecordChange
	renew := now.Sub(r.Time) >= renewAfter
	if renew || now.Sub(is.started) < pruneWindow {
		changes = v.excessSessions(ctx)
	}
	if renew {
		is.remote = v.client.remote.String()
		change := v.s.sessionChange(v.token, is)
		change.Conditional, change.Version = true, r.Version // else it would outlast its end
		changes = append(changes, change)
	}
	if len(changes) > 0 {
		err := v.mail.ChangeRecords(ctx, changes...)
		v.renewed = renew && err == nil // else the next request tries again
	}
	return nil
}

// excessSessions returns changes that end the oldest sessions of an account that has too many.
func (v securityHandler) excessSessions(ctx context.Context) (changes []storage.RecordChange) {
	list, err := v.mail.Records(ctx, storage.SessionRecord)
	if err != nil || len(list) <= maxSessions {
		return nil
	}
	slices.SortFunc(list, func(a, b storage.Record) int { return cmp.Compare(a.Version, b.Version) })
	for _, r := range list[:min(len(list)-maxSessions, maxSessions/2)] {
		if r.Key != v.token.key() {
			changes = append(changes, storage.RecordChange{Op: storage.DropRecord, Kind: storage.SessionRecord, Key: r.Key})
		}
	}
	return changes
}

// logOut ends the session.
func (v securityHandler) logOut() error {
	if err := v.s.endSession(v.r.Context(), v.token, v.account.Shard); err != nil {
		return err
	}
	http.SetCookie(v.w, token{}.cookie(v.client, 0))
	v.redirect("/login")
	return nil
}
