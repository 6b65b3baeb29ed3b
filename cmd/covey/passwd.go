package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/node/admin"
)

type passwdCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
	Hash    string `help:"Store this password hash instead of asking for a password. The hash must start with a {SCHEME} prefix." placeholder:"HASH"`
}

func (c *passwdCmd) Run(ctx context.Context, io stdio) error {
	req := admin.UserRequest{Address: c.Address}
	policy := passwordCheck{address: c.Address}
	if c.Hash != "" {
		req.Hash = &c.Hash
	} else {
		// Check the address first, so that the password is not typed twice for nothing.
		u, err := call(ctx, c.dataFlags, ops.UserShow, admin.Name{Name: c.Address})
		if err != nil {
			return err
		}
		policy.name = u.Info["name"]
		policy.minLength = clusterMinLength(ctx, c.dataFlags)
		password, err := policy.read(ctx, io, "New password for "+c.Address+": ")
		if err != nil {
			return err
		}
		req.Password = &password
	}
	_, err := call(ctx, c.dataFlags, ops.UserSet, req)
	if err == nil {
		policy.warn(io, req)
	}
	return done(io, c.dataFlags, err, "password for "+c.Address+" set")
}

// readPassword reads one line from standard input. On a terminal it prompts twice, without echo.
// Passwords are never accepted on the command line, where every user of the host could read them.
func readPassword(ctx context.Context, std stdio, prompt string) (string, error) {
	if std.interactive() {
		return askPassword(ctx, std, std.in.(*os.File), prompt)
	}
	const limit = 1024
	password, err := listfile.FirstLine(std.in, limit)
	if err != nil {
		return "", fmt.Errorf("read password: %w", err)
	}
	if password == "" || len(password) > limit {
		return "", fmt.Errorf("expected a password of 1 to %d bytes on standard input", limit)
	}
	return password, checkUTF8(password)
}

// checkUTF8 rejects invalid UTF-8, which JSON encoding would silently change on the way to the
// node.
func checkUTF8(s string) error {
	if !utf8.ValidString(s) {
		return errors.New("the password is not valid UTF-8: convert it first, for example with iconv")
	}
	return nil
}

func askPassword(ctx context.Context, std stdio, f *os.File, prompt string) (string, error) {
	first, err := readHidden(ctx, std, f, prompt)
	if err != nil {
		return "", err
	}
	second, err := readHidden(ctx, std, f, "Repeat password: ")
	if err != nil {
		return "", err
	}
	if first != second || first == "" {
		return "", errors.New("the passwords are empty or do not match: nothing was changed")
	}
	return first, checkUTF8(first)
}

// readHidden reads a line from the terminal without echo.
func readHidden(ctx context.Context, std stdio, f *os.File, prompt string) (string, error) {
	fd := int(f.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", fmt.Errorf("read password: %w", err)
	}
	fmt.Fprint(std.err, prompt)
	line, err := readInterruptibly(ctx, func() (string, error) {
		b, err := term.ReadPassword(fd)
		return string(b), err
	})
	fmt.Fprintln(std.err)
	if err != nil {
		// ReadPassword may still be running, so turn echo back on for the shell.
		return "", errors.Join(fmt.Errorf("read password: %w", err), term.Restore(fd, state))
	}
	return line, nil
}
