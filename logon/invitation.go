package logon

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// InvitationPath is the page of webmail that an invitation leads to, and InvitationField is the query
// parameter that holds the secret.
const (
	InvitationPath  = "/invite"
	InvitationField = "token"
)

// NewInvitation returns a secret for an invitation to an account, and the hash to store. The secret has
// the form ACCOUNT-RANDOM. The random part has 130 bits, so a fast hash suffices.
func NewInvitation(id covey.AccountID) (secret string, hash [sha256.Size]byte) {
	secret = strconv.FormatUint(uint64(id), 10) + "-" + rand.Text()
	return secret, sha256.Sum256([]byte(secret))
}

// invitedAccount returns the account that a secret names, or 0 if the secret is malformed.
func invitedAccount(secret string) covey.AccountID {
	text, _, _ := strings.Cut(secret, "-")
	id, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0
	}
	return covey.AccountID(id)
}

// Invitation returns the invitation that a secret belongs to, and changes nothing. It has the delay, the
// errors and the limit per IP address of Password.
func (s *Service) Invitation(ctx context.Context, c Conn, secret string) (directory.Invitation, error) {
	hash := sha256.Sum256([]byte(secret))
	// With a limit per account, anyone could block a link by guessing the account's ID.
	n := loginName{key: "invitation " + hex.EncodeToString(hash[:8]), quoted: `"invitation"`}
	var i directory.Invitation
	_, err := s.runAttempt(ctx, c, n, secret, func() (_ directory.Account, reason string, err error) {
		if err := s.catchUp(ctx); err != nil { // another node may just have created or canceled it
			return directory.Account{}, "", covey.Errorf(covey.Unavailable, "cannot confirm that the directory is up to date: %v", err)
		}
		if i, err = s.dir.Invitation(invitedAccount(secret)); err == nil && !i.Matches(hash, s.cfg.Now()) {
			reason = "unknown or expired invitation"
		}
		return directory.Account{}, reason, err
	})
	if err != nil {
		return directory.Invitation{}, err
	}
	return i, nil
}
