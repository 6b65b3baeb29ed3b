package main

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/node/admin"
)

// forwardFlags are the flags of "user set" that change forwarding.
type forwardFlags struct {
	Forward    []string `help:"Forward the account's mail to these addresses, separated by commas. This replaces any earlier forwarding." placeholder:"ADDRESS" sep:"none" xor:"forward"`
	NoForward  bool     `help:"Stop forwarding." xor:"forward"`
	KeepCopy   bool     `help:"Keep a copy of forwarded mail in the account. This is the default for new forwarding." xor:"copy"`
	NoKeepCopy bool     `help:"Keep only the mail that is not forwarded, such as spam." xor:"copy"`
}

// request returns nil if none of the flags is given.
func (f forwardFlags) request() *admin.Forwarding {
	keep := flagPair(f.KeepCopy, f.NoKeepCopy)
	if len(f.Forward) > 0 || f.NoForward {
		return &admin.Forwarding{To: new(append([]string{}, splitTargets(f.Forward)...)), KeepCopy: keep}
	}
	if keep != nil {
		return &admin.Forwarding{KeepCopy: keep}
	}
	return nil
}

// forwardText describes an account's forwarding in one line.
func forwardText(f *admin.Forwarding) string {
	names := slices.DeleteFunc(slices.Clone(*f.To), func(to string) bool { return slices.Contains(f.MissingTargets(), to) })
	for _, to := range f.MissingTargets() {
		names = append(names, to+" (missing)")
	}
	text := "forwards to " + strings.Join(names, ", ")
	if *f.KeepCopy {
		text += " and keeps a copy"
	} else {
		text += " and keeps no copy"
	}
	text += " (set by the " + f.SetBy + ")"
	if f.Suspended {
		text += "; suspended, because the account is disabled or on hold, or users may not forward"
	}
	return text
}

// forwardDelay continues forwardText for an account whose forwarding does not apply yet.
func forwardDelay(u admin.User) string {
	if u.OnOldServer && u.Forward != nil {
		return ", but only once it has moved from the old server"
	}
	return ""
}
