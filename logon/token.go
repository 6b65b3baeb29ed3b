package logon

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// An API token has the form covey_NAME_RANDOM. The prefix lets secret scanners find it, and the name
// selects the stored hash and the rate limit. The random part has 130 bits, so a fast hash suffices.
const tokenPrefix = "covey_"

const catchUpTimeout = 5 * time.Second

func (s *Service) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	return s.dir.CatchUp(ctx)
}

// NewToken returns a new API token with the given name, and the hash to store.
func NewToken(name string) (secret string, hash []byte) {
	secret = tokenPrefix + name + "_" + rand.Text()
	sum := sha256.Sum256([]byte(secret))
	return secret, sum[:]
}

// tokenName returns the name in a token, or "" if the token is malformed.
func tokenName(secret string) string {
	rest, ok := strings.CutPrefix(secret, tokenPrefix)
	if end := strings.LastIndexByte(rest, '_'); ok && end > 0 && end <= directory.MaxTokenName {
		return rest[:end]
	}
	return ""
}

// Token verifies an API token. It has the rate limits, the delay and the errors of Password.
func (s *Service) Token(ctx context.Context, c Conn, secret string) (directory.Token, error) {
	name := tokenName(secret)
	n := loginName{key: "token " + name, quoted: strconv.QuoteToASCII("token " + name)}
	var t directory.Token
	_, err := s.runAttempt(ctx, c, n, visible(secret), func() (_ directory.Account, reason string, _ error) {
		if err := s.catchUp(ctx); err != nil { // another node may just have created or revoked it
			return directory.Account{}, "", covey.Errorf(covey.Unavailable, "cannot confirm that the directory is up to date: %v", err)
		}
		t, _ = s.dir.Token(name)
		if sum := sha256.Sum256([]byte(secret)); subtle.ConstantTimeCompare(sum[:], t.Hash) != 1 {
			reason = "unknown token"
		} else if t.Expired(s.cfg.Now()) {
			reason = "token has expired"
		}
		return directory.Account{}, reason, nil
	})
	if err != nil {
		return directory.Token{}, err
	}
	return t, nil
}
