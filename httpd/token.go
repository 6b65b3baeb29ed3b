package httpd

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// SessionTTL is how long a session lasts without being used.
const SessionTTL = 30 * 24 * time.Hour

const (
	sessionCookie = "covey_session"
	renewAfter    = 24 * time.Hour // a session in use is renewed this often
	pruneWindow   = time.Minute    // for this long after login, each request enforces maxSessions
	maxSessions   = 100            // per account; the least recently renewed are ended first
	maxUserAgent  = 200            // bytes of User-Agent that are stored
)

// A token is the content of the session cookie: an account ID and a random secret.
type token struct {
	account covey.AccountID
	secret  [32]byte
}

func newToken(id covey.AccountID) token {
	t := token{account: id}
	rand.Read(t.secret[:])
	return t
}

// String returns the cookie value.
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

// tokenOf returns the token in r's session cookie, if there is a well-formed one.
func tokenOf(r *http.Request) (token, bool) {
	c, err := r.Cookie(sessionCookie)
	if err != nil {
		return token{}, false
	}
	return parseToken(c.Value)
}

// key returns the key of the session record. It is a hash, so reading the records does not reveal a
// usable token.
func (t token) key() string {
	sum := sha256.Sum256(t.secret[:])
	return hex.EncodeToString(sum[:])
}

// keyIn returns the key of the session's record in a shared mailbox. No token has that as its own key.
func (t token) keyIn(mailbox covey.AccountID) string {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(t.secret[:], uint64(mailbox)))
	return hex.EncodeToString(sum[:])
}

// cookie returns the session cookie with the given lifetime. An age of 0 deletes the cookie.
func (t token) cookie(c Client, age time.Duration) *http.Cookie {
	k := &http.Cookie{Name: sessionCookie, Path: "/", HttpOnly: true, Secure: c.TLS, SameSite: http.SameSiteLaxMode, MaxAge: int(age / time.Second)}
	if age > 0 {
		k.Value = t.String()
	} else {
		k.MaxAge = -1
	}
	return k
}

// A sessionRecord is the stored state of a session.
type sessionRecord struct {
	started  time.Time
	password [sha256.Size]byte // see sessionHash; the session ends if it no longer matches
	remote   string            // the client's address at the last renewal
	agent    string            // User-Agent

	// The remaining fields are set only for a delegate's session in a shared mailbox.
	delegate covey.AccountID
	parent   string // key of the delegate's own session
	asOf     uint64 // see directory.Service.StillShared
}

const (
	sessionVersion       = 1
	sharedSessionVersion = 2 // adds the delegate's fields; shares require directory.LevelTeam
)

// encode returns the record value: a version byte followed by the fields in order.
func (s *sessionRecord) encode() []byte {
	b := wire.AppendInt([]byte{sessionVersion}, s.started.Unix())
	b = append(b, s.password[:]...)
	b = wire.AppendBytes(wire.AppendBytes(b, s.remote), s.agent)
	if s.delegate == 0 {
		return b
	}
	b[0] = sharedSessionVersion
	return wire.AppendUint(wire.AppendBytes(wire.AppendUint(b, uint64(s.delegate)), s.parent), s.asOf)
}

func decodeSession(b []byte) (sessionRecord, error) {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != sessionVersion && version != sharedSessionVersion {
		r.Fail("unknown session version")
	}
	s := sessionRecord{started: time.Unix(r.Int(), 0).UTC()}
	copy(s.password[:], r.Raw(len(s.password)))
	s.remote, s.agent = r.String(), r.String()
	if version == sharedSessionVersion {
		if s.delegate, s.parent, s.asOf = covey.AccountID(r.Uint()), r.String(), r.Uint(); s.delegate == 0 {
			r.Fail("shared session without a delegate")
		}
	}
	return s, r.End()
}

// credentialHash returns a checksum of the account's password hash and session epoch (see
// directory.Credentials.SessionEpoch). The epoch keeps ended sessions from becoming valid again if
// the user's SQL row reverts to an old value.
func credentialHash(c directory.Credentials) [sha256.Size]byte {
	return sha256.Sum256(append([]byte(c.Hash), c.SessionEpoch()...))
}

// addressHash is like credentialHash, but also changes when the account is renamed.
func addressHash(c directory.Credentials) [sha256.Size]byte {
	sum := credentialHash(c)
	return sha256.Sum256(append(sum[:], c.Address.String()...))
}

// sessionHash returns the checksum for a new session. Older nodes know only credentialHash.
func (s *Server) sessionHash(c directory.Credentials) [sha256.Size]byte {
	if !feature.HandOver.On(s.cfg.Directory.Level()) {
		return credentialHash(c)
	}
	return addressHash(c)
}

// matches reports whether a session began with the given credentials.
func (s *sessionRecord) matches(c directory.Credentials) bool {
	return s.password == addressHash(c) || s.password == credentialHash(c)
}
