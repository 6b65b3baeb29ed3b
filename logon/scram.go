package logon

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/xdg-go/scram"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
)

// A scramServer drives one SCRAM-SHA-256 exchange: client-first, client-final, and
// the empty response that takes note of the server's signature. Only the second
// is a guess, and counted as a try.
//
// The client does not say which password it has, the account's own or an app password. So all of them
// have the same salt, and the proof is compared with each: the conversation is played again with
// another key, and the same nonce.
type scramServer struct {
	exchange
	nonce   string // the server's part
	first   string // what the client said first
	step    int
	name    name
	user    found
	keys    []scramKey        // of the user, at least one
	account directory.Account // once proven
}

// A scramKey is what one password is verified against.
type scramKey struct {
	password.Scram
	app    string // name of an app password
	reason string // why the password does not log in even if it is right
}

func newScram(x exchange) (*scramServer, error) {
	return &scramServer{exchange: x, nonce: rand.Text()}, nil
}

// converse returns the server's answer to the last of some messages of the client.
func (s *scramServer) converse(lookup scram.CredentialLookup, messages ...string) (answer string, conv *scram.ServerConversation, err error) {
	server, err := scram.SHA256.NewServer(lookup)
	if err != nil {
		return "", nil, fmt.Errorf("make a SCRAM server: %w", err)
	}
	conv = server.WithNonceGenerator(func() string { return s.nonce }).NewConversation()
	for _, m := range messages {
		if answer, err = conv.Step(m); err != nil {
			break
		}
	}
	return answer, conv, err
}

// lookup gives the conversation a user's keys. A user who has none gets a salt
// that is always the same, and keys that nothing matches.
func (s *scramServer) lookup(user string) (scram.StoredCredentials, error) {
	s.name = s.service.parseName(user)
	var err error
	if s.user, err = s.service.find(s.ctx, s.name); err != nil {
		return scram.StoredCredentials{}, err
	}
	share := s.service.oldShare() // for whomever, as it may take a moment
	if s.keys, err = s.user.scramKeys(s.conn.Protocol); err != nil {
		return scram.StoredCredentials{}, err
	}
	if len(s.keys) == 0 {
		s.keys = []scramKey{{Scram: s.service.fakeScram(s.name, share)}}
		s.user = found{}
	}
	return s.keys[0].stored(), nil
}

func (k *scramKey) stored() scram.StoredCredentials {
	return scram.StoredCredentials{
		KeyFactors: scram.KeyFactors{Salt: string(k.Salt), Iters: k.Iterations}, StoredKey: k.StoredKey, ServerKey: k.ServerKey,
	}
}

// scramKeys returns the keys of a user's passwords that have the same salt.
func (f found) scramKeys(protocol string) ([]scramKey, error) {
	apps, err := f.apps()
	if err != nil {
		return nil, err
	}
	var list []scramKey
	add := func(verifier string, k scramKey) {
		if k.Scram, err = password.ParseScram(verifier); err != nil {
			return // not made yet
		}
		if len(list) == 0 || k.Iterations == list[0].Iterations && bytes.Equal(k.Salt, list[0].Salt) {
			list = append(list, k)
		}
	}
	main := scramKey{}
	if f.denies(protocol) {
		main.reason = protocolDenied
	}
	if !f.needsFactor() {
		add(f.Verifier, main)
	}
	for _, p := range apps {
		_, reason, _ := f.by(p, Conn{Protocol: protocol}) // never fails
		add(p.verifier, scramKey{app: p.Name, reason: reason})
	}
	if f.needsFactor() {
		add(f.Verifier, scramKey{reason: needsApp})
	}
	return list, nil
}

// fakeScram returns the verifier of a user who has none. Of such users as many have
// an old one as of the others: share, of 256. It is replaced in time, as theirs are,
// and then has another salt.
func (s *Service) fakeScram(n name, share int) password.Scram {
	derive := func(use string) []byte {
		mac := hmac.New(sha256.New, s.cfg.SaltKey())
		mac.Write([]byte(use + "\x00" + n.key))
		return mac.Sum(nil)
	}
	iterations, salt := password.ScramIterations, "new salt"
	if int(derive("age")[0]) < share {
		iterations, salt = password.OldIterations, "salt"
	}
	return password.Scram{
		Iterations: iterations,
		Salt:       derive(salt)[:password.ScramSalt],
		StoredKey:  derive("stored key"),
		ServerKey:  derive("server key"),
	}
}

// oldVerifiers knows how many SCRAM verifiers are old.
type oldVerifiers struct {
	mu    sync.Mutex // guards what follows
	share int        // of 256
	next  time.Time  // no look before
}

// oldShare returns how many of 256 SCRAM verifiers are old, as of the last minute.
func (s *Service) oldShare() int {
	o := &s.old
	o.mu.Lock()
	defer o.mu.Unlock()
	now := s.cfg.Now()
	if now.Before(o.next) {
		return o.share
	}
	o.next = now.Add(time.Minute)
	list, err := s.dir.Verifiers()
	if err != nil || len(list) == 0 {
		return o.share
	}
	old := 0
	for _, v := range list {
		if password.Renewable(v) {
			old++
		}
	}
	o.share = old * 256 / len(list)
	return o.share
}

// Next implements sasl.Server.
func (s *scramServer) Next(response []byte) ([]byte, bool, error) {
	if err := s.check(response); err != nil {
		return nil, false, err
	}
	if response == nil && s.step == 0 {
		return []byte{}, false, nil
	}
	s.step++
	switch s.step {
	case 1:
		return s.begin(response)
	case 2:
		return s.final(response)
	}
	s.over = true
	if len(response) > 0 {
		return nil, false, covey.Errorf(covey.Invalid, "SCRAM: response after the end")
	}
	s.done(s.account)
	return nil, true, nil
}

func (s *scramServer) begin(response []byte) ([]byte, bool, error) {
	s.first = string(response)
	challenge, _, err := s.converse(s.lookup, s.first)
	if err != nil {
		s.over = true
		if kind := covey.KindOf(err); kind != covey.Internal {
			return nil, false, err // of the look-up
		}
		return nil, false, covey.Errorf(covey.Invalid, "SCRAM: %w", err)
	}
	return []byte(challenge), false, nil
}

func (s *scramServer) final(response []byte) ([]byte, bool, error) {
	var signature string
	account, err := s.service.enter(s.ctx, s.conn, s.name, "", func() (a directory.Account, reason string, err error) {
		a, signature, reason = s.verify(string(response))
		return a, reason, nil
	})
	if err != nil {
		s.over = true
		return nil, false, err
	}
	s.account = account
	return []byte(signature), false, nil
}

// verify finds the password that the client has proven to know.
func (s *scramServer) verify(proof string) (a directory.Account, signature, reason string) {
	if reason := s.user.obstacle(); reason != "" {
		return a, "", reason
	}
	for _, k := range s.keys {
		signature, conv, err := s.converse(func(string) (scram.StoredCredentials, error) { return k.stored(), nil }, s.first, proof)
		switch {
		case err != nil || !conv.Valid():
			continue
		case conv.AuthzID() != "" && s.service.parseName(conv.AuthzID()).key != s.name.key:
			return a, "", "asked for another identity"
		case k.reason != "":
			return a, "", k.reason
		}
		a = s.user.Account
		a.AppPassword = k.app
		return a, signature, ""
	}
	return a, "", "wrong SCRAM proof"
}
