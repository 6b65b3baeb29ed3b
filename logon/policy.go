package logon

import (
	"encoding/binary"

	"github.com/covey-mail/covey/directory"
)

// lastCodeName names the directory.SourceState authenticator that holds the time step of the
// last accepted code of a policy's TOTP secrets, as a varint. It keeps a code from being replayed.
const lastCodeName = "last code"

// Reasons for rejecting a correct password. Like needsApp, they are not counted as guesses.
const (
	protocolDenied = "this protocol is switched off for the account in the SQL database"
	noUsableFactor = "the account's second factor in the SQL database is not supported: only TOTP is"
)

// isGuess reports whether a rejected attempt counts towards the failure limits.
func isGuess(reason string) bool {
	return reason != needsApp && reason != protocolDenied && reason != noUsableFactor
}

// denies reports whether the account's policy forbids logins with a protocol.
func (f found) denies(protocol string) bool {
	var access directory.Access
	switch protocol {
	case "imap":
		access = directory.AccessIMAP
	case "pop3":
		access = directory.AccessPOP3
	case "submission":
		access = directory.AccessSMTP | directory.AccessSending
	case web:
		access = directory.AccessWebmail
	}
	return f.Policy().Denied&access != 0
}

// needsFactor reports whether the password alone is not enough, by the user's choice here or by
// the account's policy.
func (f found) needsFactor() bool { return f.hasFactor() || f.Policy().TwoFactor }

// spendCode returns the command that marks a code as used, or nil if the code is wrong. The
// account's own second factor and the TOTP secrets of its policy are accepted alike.
func (s *Service) spendCode(user found, code string) (*directory.SetAuthenticator, error) {
	own, was, err := user.factor()
	if err != nil {
		return nil, err
	}
	if own != nil {
		if left := own.use(code, s.cfg.Now()); left != nil {
			next := directory.Authenticator{Kind: directory.SecondFactor, Value: left.encode()}
			return &directory.SetAuthenticator{Account: user.ID, Authenticator: next, Was: was}, nil
		}
	}
	was = user.SourceState(lastCodeName)
	used, _ := binary.Uvarint(was) // 0 if there is none
	for _, secret := range user.Policy().TOTP {
		if left := (&factor{secret: secret, used: used}).use(code, s.cfg.Now()); left != nil {
			next := directory.Authenticator{Kind: directory.SourceState, Name: lastCodeName, Value: binary.AppendUvarint(nil, left.used)}
			return &directory.SetAuthenticator{Account: user.ID, Authenticator: next, Was: was}, nil
		}
	}
	return nil, nil
}
