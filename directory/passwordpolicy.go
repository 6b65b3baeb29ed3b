package directory

import (
	"context"
	"strconv"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
)

// The named texts of the password policy. They are not set for the defaults.
const (
	textPasswordLength  = "password-min-length"
	textStrictPasswords = "password-strict"
)

// PasswordPolicy returns the rules for a password that a person chooses.
func (s *Service) PasswordPolicy() password.Policy {
	n, _ := strconv.Atoi(s.Text(textPasswordLength)) // 0 if it is not set
	return password.Policy{MinLength: max(n, password.DefaultMinLength)}
}

// SetMinPasswordLength sets the minimum length of new passwords, in characters.
func (s *Service) SetMinPasswordLength(ctx context.Context, n int) error {
	if n < password.DefaultMinLength || n > password.MaxMinLength {
		return covey.Errorf(covey.Invalid, "the minimum password length must be from %d to %d", password.DefaultMinLength, password.MaxMinLength)
	}
	return s.SetText(ctx, textPasswordLength, strconv.Itoa(n))
}

// StrictPasswords reports whether the policy also applies to the CLI, the API and imports.
func (s *Service) StrictPasswords() bool { return s.Text(textStrictPasswords) != "" }

// EnableStrictPasswords turns StrictPasswords on.
func (s *Service) EnableStrictPasswords(ctx context.Context) error {
	return s.SetText(ctx, textStrictPasswords, "on")
}

// DisableStrictPasswords turns StrictPasswords off.
func (s *Service) DisableStrictPasswords(ctx context.Context) error {
	return s.SetText(ctx, textStrictPasswords, "")
}

// CheckNewPassword applies the policy to a cleartext password for an address, which need not have an
// account yet. name is the person's name if it is about to be set, and is otherwise empty. A rejection
// is a covey.Invalid error with a covey.Bound.
func (s *Service) CheckNewPassword(ctx context.Context, addr covey.Address, name, text string) error {
	if a, err := s.Lookup(ctx, addr); err == nil && name == "" { // storing the password reports an unknown address
		fields, err := s.Info(a.ID)
		if err != nil {
			return err
		}
		for _, f := range fields {
			if f.Key == InfoName {
				name = f.Value
			}
		}
	}
	return s.PasswordPolicy().Check(text, password.Owner{Address: addr, Name: name})
}
