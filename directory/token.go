package directory

import (
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// Limits on API tokens.
const (
	MaxTokenName = 64 // bytes
	maxTokens    = 1000
)

// A Token is an API token. Only a hash of its secret is stored.
type Token struct {
	Name string `json:"name"`
	Grant
	Hash    []byte    `json:"hash"` // SHA-256 of the secret; must not be modified
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"` // zero for never

	// Creator is zero for a token that was created below LevelOwners; see Service.AuditedCreators.
	Creator Creator `json:"creator,omitzero"`

	// CreatorID is the account that created the token. It is 0 if the creator was not an account, or
	// if the token was created below LevelOffice.
	CreatorID covey.AccountID `json:"creator_id,omitempty"`
}

// A Creator is the caller who created a token, as in AuditEntry.
type Creator struct {
	Who string `json:"who"`
	Via string `json:"via"`
}

// Expired reports whether the token has expired at the given time.
func (t Token) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// AddToken creates an API token. It fails with Exists if the name is in use.
type AddToken struct{ Token }

func (c AddToken) format() commandFormat {
	if c.hasCreator() {
		return commandFormat{version14, typeAddTokenBy}
	}
	return commandFormat{version12, typeAddToken}
}

func (AddToken) changes() dumpChange { return dumpChange{} }

func (c AddToken) encode(b []byte) []byte {
	if c.hasCreator() {
		return appendTokenBy(b, c.Token)
	}
	return appendToken(b, c.Token)
}

func readAddToken(r *wire.Reader) AddToken { return AddToken{readToken(r)} }

func readAddTokenBy(r *wire.Reader) AddToken { return AddToken{readTokenBy(r)} }

func (c AddToken) apply(s *State) (any, error) {
	if _, ok := s.admins.tokens[c.Name]; ok {
		return covey.Errorf(covey.Exists, "token %s already exists; revoke it first with `covey token revoke %[1]s`", c.Name), nil
	}
	if len(s.admins.tokens) >= maxTokens {
		return covey.Errorf(covey.Limit, "the limit of %d tokens has been reached", maxTokens), nil
	}
	if rejection := s.checkGrant(c.Grant); rejection != nil {
		return rejection, nil
	}
	return nil, s.putAdmins(LoadAdmins{Tokens: []Token{c.Token}})
}

func appendToken(b []byte, t Token) []byte {
	return appendTime(appendTime(wire.AppendBytes(appendGrant(wire.AppendBytes(b, t.Name), t.Grant), t.Hash), t.Created), t.Expires)
}

func readToken(r *wire.Reader) Token {
	t := Token{Name: readText(r, MaxTokenName), Grant: readGrant(r), Hash: slices.Clone(r.Bytes()), Created: readTime(r), Expires: readTime(r)}
	if len(t.Hash) != sha256.Size {
		r.Fail("invalid token hash")
	}
	return t
}

func (t Token) hasCreator() bool { return t.Creator != Creator{} }

// Commands and the database store CreatorID at the end of Creator.Via, as in "console id:42". A column
// of its own would make older nodes reject snapshots during an upgrade.
const creatorIDSeparator = " id:"

func (t Token) storedVia() string {
	if t.CreatorID == 0 {
		return t.Creator.Via
	}
	return t.Creator.Via + creatorIDSeparator + strconv.FormatUint(uint64(t.CreatorID), 10)
}

// setCreator is the inverse of storedVia.
func (t *Token) setCreator(who, storedVia string) {
	t.Creator = Creator{who, storedVia}
	via, digits, _ := strings.Cut(storedVia, creatorIDSeparator)
	id, err := strconv.ParseUint(digits, 10, 63)
	if err == nil && via != "" && digits[0] != '0' { // anything else would not encode to the same bytes
		t.Creator.Via = via
		t.CreatorID = covey.AccountID(id)
	}
}

func appendTokenBy(b []byte, t Token) []byte {
	return wire.AppendBytes(wire.AppendBytes(appendToken(b, t), t.Creator.Who), t.storedVia())
}

func readTokenBy(r *wire.Reader) Token {
	t := readToken(r)
	t.setCreator(readText(r, MaxAuditField), readText(r, MaxAuditField))
	return t
}

// RemoveToken revokes an API token.
type RemoveToken struct{ Name string }

func (RemoveToken) format() commandFormat { return commandFormat{version12, typeRemoveToken} }

func (RemoveToken) changes() dumpChange { return dumpChange{} }

func (c RemoveToken) encode(b []byte) []byte { return wire.AppendBytes(b, c.Name) }

func readRemoveToken(r *wire.Reader) RemoveToken { return RemoveToken{readText(r, MaxTokenName)} }

func (c RemoveToken) apply(s *State) (any, error) {
	if _, ok := s.admins.tokens[c.Name]; !ok {
		return errNoSuchToken(c.Name), nil
	}
	if err := s.db.exec("DELETE FROM token WHERE name = ?||''", c.Name); err != nil {
		return nil, err
	}
	return nil, s.reloadAdmins()
}

// Token returns the token with the given name, even if it has expired.
func (s *Service) Token(name string) (Token, bool) {
	t, ok := s.state.adminView().tokens[name]
	return t, ok
}

// Tokens returns all tokens, sorted by name.
func (s *Service) Tokens() []Token { return s.state.adminView().tokenList() }

func (a *admins) tokenList() []Token {
	return slices.SortedFunc(maps.Values(a.tokens), func(a, b Token) int { return strings.Compare(a.Name, b.Name) })
}

// AddToken creates an API token and returns it as it is stored.
func (s *Service) AddToken(ctx context.Context, t Token) (_ Token, err error) {
	const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	t.Created, t.Expires = unixTime(s.now().Unix()), unixTime(t.Expires.Unix())
	switch {
	case t.Name == "" || len(t.Name) > MaxTokenName || strings.Trim(t.Name, nameCharacters) != "":
		return t, covey.Errorf(covey.Invalid, "invalid token name %.64q: use up to %d letters, digits, dots, hyphens and underscores", t.Name, MaxTokenName)
	case t.Role == NoRole || len(t.Hash) != sha256.Size:
		return t, covey.Errorf(covey.Invalid, "a token needs a role and a hash")
	case max(len(t.Creator.Who), len(t.storedVia())) > MaxAuditField:
		return t, covey.Errorf(covey.Invalid, "the name of the token's creator is longer than %d bytes", MaxAuditField)
	case t.Expired(t.Created):
		return t, covey.Errorf(covey.Invalid, "the token would already have expired")
	}
	if t.Grant, err = s.cleanGrant(t.Grant); err != nil {
		return t, err
	}
	if !feature.TokenCreators.On(s.Level()) {
		t.Creator = Creator{}
	}
	if !feature.TokenCreatorIDs.On(s.Level()) {
		t.CreatorID = 0
	}
	return t, s.submit(ctx, AddToken{t})
}

// AuditedCreators returns, by token name, the last caller whom the audit log shows to have run the
// given operation with success. It reads the whole log.
func (s *Service) AuditedCreators(operation string) (map[string]Creator, error) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	if err := s.state.checkOpen(); err != nil {
		return nil, err
	}
	creators := make(map[string]Creator)
	err := s.state.db.query("SELECT target, who, via FROM audit WHERE operation = ?||'' AND outcome = ?||'' AND target IN (SELECT name FROM token) ORDER BY id",
		[]any{operation, AuditOK}, func(q *sqlite.Stmt) error {
			creators[q.ColumnText(0)] = Creator{q.ColumnText(1), q.ColumnText(2)}
			return nil
		})
	return creators, err
}

// RemoveToken revokes an API token.
func (s *Service) RemoveToken(ctx context.Context, name string) error {
	if len(name) > MaxTokenName {
		return errNoSuchToken(name)
	}
	return s.submit(ctx, RemoveToken{name})
}

func errNoSuchToken(name string) error {
	return covey.Errorf(covey.NotFound, "unknown token %.64q; see `covey token list`", name)
}

func (db *database) putToken(t Token) error {
	return db.exec("REPLACE INTO token VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
		t.Name, int64(t.Role), strings.Join(t.Domains, " "), t.Hash, t.Created.Unix(), t.Expires.Unix(), t.Creator.Who, t.storedVia())
}

func (db *database) loadTokens(into map[string]Token) error {
	return db.query("SELECT name, role, domains, hash, created, expires, creator, creator_via FROM token", nil, func(q *sqlite.Stmt) error {
		t := Token{Name: q.ColumnText(0), Grant: scanGrant(q), Hash: columnBytes(q, 3), Created: unixTime(q.ColumnInt64(4)), Expires: unixTime(q.ColumnInt64(5))}
		t.setCreator(q.ColumnText(6), q.ColumnText(7))
		into[t.Name] = t
		return nil
	})
}
