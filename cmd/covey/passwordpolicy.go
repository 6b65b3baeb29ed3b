package main

import (
	"context"
	"fmt"

	mail "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A passwordCheck applies the password policy for one account. Scripts only get a warning, because they
// may have to set a password that is already in use. The node enforces a strict policy itself.
type passwordCheck struct {
	address, name string
	minLength     int // 0 for the default
}

// clusterMinLength returns the cluster's minimum password length, or 0 if the node does not report it.
func clusterMinLength(ctx context.Context, f dataFlags) int {
	s, err := call(ctx, f, ops.ClusterSet, admin.Settings{}) // an empty request changes nothing
	if err != nil || s.MinPasswordLength == nil {
		return 0
	}
	return *s.MinPasswordLength
}

func (p passwordCheck) check(text string) error {
	addr, _ := mail.ParseAddress(p.address) // the node rejects an invalid one
	policy := password.Policy{MinLength: max(p.minLength, password.DefaultMinLength)}
	return policy.Check(text, password.Owner{Address: addr, Name: p.name})
}

// read is like readPassword, but rejects a typed password that does not meet the policy.
func (p passwordCheck) read(ctx context.Context, io stdio, prompt string) (string, error) {
	text, err := readPassword(ctx, io, prompt)
	if err != nil || !io.interactive() {
		return text, err
	}
	if err := p.check(text); err != nil {
		return "", fmt.Errorf("%w; nothing was changed", err)
	}
	return text, nil
}

// warn reports why the password in a request does not meet the policy, unless it does or is hashed.
func (p passwordCheck) warn(io stdio, req admin.UserRequest) {
	secret, err := req.Secret()
	_, text, clear := password.Split(secret)
	if err != nil || !clear || text == "" {
		return
	}
	if err := p.check(text); err != nil {
		io.warn("%s has a password that is easy to guess: %v", p.address, err)
	}
}
