package httpd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A Claim is a session cookie that has not been verified yet. It must be treated as possibly forged
// until Verify succeeds.
type Claim struct {
	session Session
	request *http.Request
}

// AccountID returns the account that the cookie names, which is useful for rate limiting.
func (c *Claim) AccountID() covey.AccountID { return c.session.token.account }

// backgroundHeader marks a request that a page makes on a timer. It does not renew the session.
const backgroundHeader = "Covey-Background"

// Verify returns the session if it is valid, and renews it and its cookie when that is due. A
// Route.Leader function should return Verify's errors unchanged, except for an *AccessError.
func (c *Claim) Verify(ctx context.Context, w http.ResponseWriter) (Session, error) {
	if mailbox, ok := SharedMailbox(c.request); ok {
		if err := c.session.verifyShared(ctx, w, c.request, mailbox); err != nil {
			return Session{}, err
		}
		c.reportVerified(w)
		return c.session, nil
	}
	var renewed bool
	var err error
	if c.request.Header.Get(backgroundHeader) == "" {
		renewed, err = c.session.check(ctx)
	} else {
		_, _, err = c.session.load(ctx)
	}
	if err != nil {
		return Session{}, err
	}
	if renewed {
		http.SetCookie(w, c.session.token.cookie(c.session.Client, SessionTTL))
	}
	c.reportVerified(w)
	return c.session, nil
}

// A Session is a logged-in client, for the duration of one request on the account's leader node.
type Session struct {
	Account directory.Account // the open mailbox; its Delegate field is set if it is not the user's own
	Mail    *mailbox.Account
	Client  Client

	server *Server
	token  token
	key    string // of the record in Account, if it is not the token's own; see Key
}

func (s *Server) newSession(a directory.Account, c Client, t token) Session {
	key := ""
	if a.Delegate != nil {
		key = t.keyIn(a.ID)
	}
	return Session{Account: a, Mail: s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota), Client: c, server: s, token: t, key: key}
}

// HasSessionCookie reports whether r has a well-formed session cookie. It does not verify the cookie.
func HasSessionCookie(r *http.Request) bool {
	_, ok := tokenOf(r)
	return ok
}

// LogIn starts a session for an account and sets its cookie. The caller must already have
// authenticated the user. If the client has an earlier session for that account, LogIn ends it.
func (s *Server) LogIn(ctx context.Context, w http.ResponseWriter, r *http.Request, a directory.Account) error {
	trustClient(r, a.ID)
	if old, ok := tokenOf(r); ok && old.account == a.ID {
		defer func() { _ = s.endSession(ctx, old, a.Shard) }() // on error, the old session expires eventually
	} else if ok {
		s.endPush(ctx, old)
	}
	c := s.Client(r)
	t, err := s.startSession(ctx, a, c, r.UserAgent())
	if err == nil {
		http.SetCookie(w, t.cookie(c, SessionTTL))
	}
	return err
}

// LogOut ends the session and deletes its cookie.
func (s *Session) LogOut(ctx context.Context, w http.ResponseWriter) error {
	err := s.server.endSession(ctx, s.token, s.Account.Actor().Shard)
	if err == nil {
		http.SetCookie(w, token{}.cookie(s.Client, 0))
	}
	return err
}

// Reset ends all of the account's sessions, including this one, and gives this client a new one.
func (s *Session) Reset(w http.ResponseWriter, r *http.Request) error {
	if s.Account.Delegate != nil { // the new session would be the owner's
		return covey.Errorf(covey.Denied, "a delegate cannot reset the sessions of a shared mailbox")
	}
	if err := s.Mail.PutRecords(r.Context(), storage.RecordChange{Op: storage.DropRecords, Kind: storage.SessionRecord}); err != nil {
		return err
	}
	t, err := s.server.startSession(r.Context(), s.Account, s.Client, r.UserAgent())
	if err == nil {
		s.token = t
		http.SetCookie(w, t.cookie(s.Client, SessionTTL))
	}
	return err
}

// Key returns the session's identifier, 64 hexadecimal digits. It cannot be used to log in.
func (s *Session) Key() string {
	if s.key != "" {
		return s.key
	}
	return s.token.key()
}

// Started returns the time of the login.
func (s *Session) Started(ctx context.Context) (time.Time, error) {
	_, rec, err := s.load(ctx)
	return rec.started, err
}

// SessionInfo describes a stored session.
type SessionInfo struct {
	Key              string     // see Session.Key
	Remote           netip.Addr // the zero value stands for a Unix socket
	UserAgent        string
	Started, Renewed time.Time
	Delegate         covey.Address // who holds the session; zero for the owner
}

// List returns all of the account's sessions, including those of delegates.
func (s *Session) List(ctx context.Context) (list []SessionInfo, err error) {
	records, err := s.Mail.Records(ctx, storage.SessionRecord)
	ctx, cancel := context.WithTimeout(ctx, sessionCheckTimeout) // for all delegates together
	defer cancel()
	for _, r := range records {
		rec, err := decodeSession(r.Value)
		if err != nil {
			return nil, err
		}
		var delegate covey.Address
		if rec.delegate != 0 {
			if delegate, err = s.delegateOf(ctx, &rec); errors.Is(err, ErrNoSession) {
				continue
			} else if err != nil {
				return nil, err
			}
		}
		remote, _ := netip.ParseAddr(rec.remote) // stays the zero value for a Unix socket
		list = append(list, SessionInfo{Key: r.Key, Remote: remote, UserAgent: rec.agent, Started: rec.started, Renewed: r.Time, Delegate: delegate})
	}
	return list, err
}

// Revoke ends the account's session that has the given key.
func (s *Session) Revoke(ctx context.Context, key string) error {
	return s.Mail.ChangeRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: storage.SessionRecord, Key: key})
}

// sessionChange returns the record change that stores a session, valid for SessionTTL from now.
func (s *Server) sessionChange(key string, rec sessionRecord) storage.RecordChange {
	return storage.RecordChange{
		Op: storage.PutRecord, Kind: storage.SessionRecord, Key: key, Value: rec.encode(), Expires: s.cfg.Now().Add(SessionTTL),
	}
}

// startSession creates a session for an account whose user has just authenticated. It can run on
// any node.
func (s *Server) startSession(ctx context.Context, a directory.Account, c Client, agent string) (token, error) {
	creds, err := s.cfg.Directory.Credentials(ctx, a.Address)
	if err != nil {
		return token{}, err
	}
	t := newToken(a.ID)
	rec := sessionRecord{started: s.cfg.Now(), password: s.sessionHash(creds), remote: c.Remote.String(), agent: textclean.Line(agent, maxUserAgent)}
	if earliest := s.earliestStart(a); rec.started.Before(earliest) { // times are stored in whole seconds
		rec.started = earliest
	}
	mail := s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota)
	err = mail.PutRecords(ctx, s.sessionChange(t.key(), rec))
	if errors.Is(err, covey.Limit) { // too many sessions, probably from a script that logs in repeatedly; end them all
		// Delete and store in separate commands, because the limit is checked before a command is
		// applied.
		if err = mail.PutRecords(ctx, storage.RecordChange{Op: storage.DropRecords, Kind: storage.SessionRecord}); err == nil {
			err = mail.PutRecords(ctx, s.sessionChange(t.key(), rec))
		}
	}
	if err == nil && errors.Is(s.cfg.Logon.Allowed(ctx, a), covey.Denied) { // the password changed after it was verified
		return token{}, errors.Join(ErrNoSession, s.endSession(ctx, t, a.Shard))
	}
	return t, err
}

// endSession deletes a session. It succeeds if the session does not exist.
func (s *Server) endSession(ctx context.Context, t token, shard covey.ShardID) error {
	return s.cfg.Mailboxes.Account(t.account, shard, 0).PutRecords(ctx,
		storage.RecordChange{Op: storage.DropRecord, Kind: storage.SessionRecord, Key: t.key()})
}

// endPush deletes the push subscription of a session whose browser another user has taken over. After an
// error, the browser still cancels the subscription itself.
func (s *Server) endPush(ctx context.Context, t token) {
	ctx, cancel := context.WithTimeout(ctx, sessionCheckTimeout)
	defer cancel()
	a, err := s.cfg.Directory.ByID(ctx, t.account)
	if err == nil && feature.WebPush.On(s.cfg.Directory.Level()) {
		_ = s.cfg.Mailboxes.Account(a.ID, a.Shard, 0).PutRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: storage.PushRecord, Key: t.key()})
	}
}

// CheckSession verifies the account's own session with the given Session.Key as a request would, but does not
// renew it. It returns ErrNoSession if the session has ended, and then also directory.ErrSuspended while the
// domain is suspended. It accepts a session that only a past suspension has ended, so that its push
// notifications resume. It must run on the leader node.
func (s *Server) CheckSession(ctx context.Context, a directory.Account, key string) error {
	_, err := s.checkHere(ctx, a, key, nil)
	if errors.Is(err, errEndedBySuspension) {
		return nil
	}
	return err
}

var errEndedBySuspension = fmt.Errorf("%w: the domain has been suspended since the login", ErrNoSession)

// earliestStart returns the first start time of a session that no suspension has ended.
func (s *Server) earliestStart(a directory.Account) time.Time {
	return directory.Hosting{Directory: s.cfg.Directory}.Suspension(a.Address.Domain).Lifted.Add(time.Second)
}

// load reads the session's record, and returns ErrNoSession if the session is no longer valid. It
// must run on the leader node.
func (s *Session) load(ctx context.Context) (storage.Record, sessionRecord, error) {
	r, err := s.Mail.Record(ctx, storage.SessionRecord, s.Key())
	switch {
	case errors.Is(err, covey.NotFound):
		return r, sessionRecord{}, ErrNoSession
	case err != nil:
		return r, sessionRecord{}, err
	}
	rec, err := decodeSession(r.Value)
	if err != nil {
		return r, rec, err
	}
	creds, err := s.server.cfg.Directory.Active(ctx, s.Account.ID)
	switch {
	case errors.Is(err, directory.ErrSuspended):
		return r, rec, fmt.Errorf("%w: %w", ErrNoSession, err)
	case errors.Is(err, covey.NotFound), errors.Is(err, covey.Denied):
		return r, rec, ErrNoSession
	case err != nil:
		return r, rec, err
	}
	if creds.Address != s.Account.Address || !rec.matches(creds) || !s.server.cfg.Now().Before(r.Expires) {
		return r, rec, ErrNoSession
	}
	valid := rec.delegate == 0 && creds.HasLogin() && !s.server.cfg.Logon.WebSessionExpired(creds, rec.started)
	if d := s.Account.Delegate; d != nil { // a shared mailbox needs no password of its own
		valid = rec.delegate == d.ID && s.server.stillShared(s.Account.ID, &rec)
	}
	if !valid {
		return r, rec, ErrNoSession
	}
	if rec.delegate == 0 && rec.started.Before(s.server.earliestStart(creds.Account)) {
		return r, rec, errEndedBySuspension
	}
	return r, rec, nil
}

// check verifies the session and renews it if that is due. It reports whether it renewed the
// session.
func (s *Session) check(ctx context.Context) (renewed bool, err error) {
	r, rec, err := s.load(ctx)
	if err != nil {
		return false, err
	}
	now := s.server.cfg.Now()
	var changes []storage.RecordChange
	renew := now.Sub(r.Time) >= renewAfter
	if rec.delegate == 0 && (renew || now.Sub(rec.started) < pruneWindow) {
		changes = s.pruneChanges(ctx)
	}
	if renew {
		rec.remote = s.Client.Remote.String()
		change := s.server.sessionChange(s.Key(), rec)
		change.Conditional, change.Version = true, r.Version // must not revive a session that has just ended
		changes = append(changes, change)
	}
	if len(changes) > 0 {
		err := s.Mail.ChangeRecords(ctx, changes...)
		renewed = renew && err == nil // on error, the next request tries again
	}
	return renewed, nil
}

// pruneChanges returns the changes that end the oldest sessions if the account has too many.
func (s *Session) pruneChanges(ctx context.Context) (changes []storage.RecordChange) {
	list, err := s.Mail.Records(ctx, storage.SessionRecord)
	list = slices.DeleteFunc(list, func(r storage.Record) bool { return len(r.Value) > 0 && r.Value[0] == sharedSessionVersion })
	if err != nil || len(list) <= maxSessions {
		return nil
	}
	slices.SortFunc(list, func(a, b storage.Record) int { return cmp.Compare(a.Version, b.Version) })
	for _, r := range list[:min(len(list)-maxSessions, maxSessions/2)] {
		if r.Key != s.Key() {
			changes = append(changes, storage.RecordChange{Op: storage.DropRecord, Kind: storage.SessionRecord, Key: r.Key})
		}
	}
	return changes
}
