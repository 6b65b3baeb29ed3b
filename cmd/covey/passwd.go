package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/node/admin"
)

type passwdCmd struct {
	dataFlags
	Address string `arg:"" help:"The account's address."`
	Hash    string `help:"Password hash with {SCHEME}, instead of a password." placeholder:"HASH"`
}

// Run sets the password.
func (c *passwdCmd) Run(ctx context.Context, io stdio) error {
	req := admin.UserRequest{Address: c.Address}
	if c.Hash != "" {
		req.Hash = &c.Hash
	} else {
		// Nobody types a password twice to hear that the name was wrong.
		if _, err := call[admin.User](ctx, c.dataFlags, admin.UserShow, admin.Name{Name: c.Address}); err != nil {
			return err
		}
		password, err := readPassword(ctx, io, "New password of "+c.Address+": ")
		if err != nil {
			return err
		}
		req.Password = &password
	}
	_, err := call[admin.User](ctx, c.dataFlags, admin.UserSet, req)
	if err == nil {
		warnShortPassword(io, req)
	}
	return done(io, c.dataFlags, err, "password of "+c.Address+" set")
}

// shortPassword is the number of characters below which a password gets a warning.
const shortPassword = 6

// isShort reports whether a secret is a short password in clear text. A hash does not show its length.
func isShort(secret string) bool {
	_, text, clear := password.Split(secret)
	return clear && text != "" && utf8.RuneCountInString(text) < shortPassword
}

func warnShortPassword(io stdio, req admin.UserRequest) {
	if secret, err := req.Secret(); err == nil && isShort(secret) {
		io.warn("the password of %s is shorter than %d characters and easy to guess", req.Address, shortPassword)
	}
}

// readPassword reads one line from standard input; from a terminal without
// showing it, and twice. Passwords are never taken from the command line, where
// every user of the host could read them.
func readPassword(ctx context.Context, std stdio, prompt string) (string, error) {
	if std.attended() {
		return askPassword(ctx, std, std.in.(*os.File), prompt)
	}
	const most = 1024
	const mark = "\ufeff" // that editors and shells of Windows begin a text with
	line, err := bufio.NewReader(io.LimitReader(std.in, int64(len(mark))+most+2)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("read password: %w", err)
	}
	password := strings.TrimRight(strings.TrimPrefix(line, mark), "\r\n")
	if password == "" || len(password) > most {
		return "", fmt.Errorf("give a password of 1 to %d octets on standard input", most)
	}
	return password, checkText(password)
}

// checkText refuses what JSON would carry to the node as something else.
func checkText(s string) error {
	if !utf8.ValidString(s) {
		return errors.New("not UTF-8: convert it first, such as with iconv")
	}
	return nil
}

func askPassword(ctx context.Context, std stdio, f *os.File, prompt string) (string, error) {
	first, err := unseen(ctx, std, f, prompt)
	if err != nil {
		return "", err
	}
	second, err := unseen(ctx, std, f, "Again: ")
	if err != nil {
		return "", err
	}
	if first != second || first == "" {
		return "", errors.New("the two passwords differ, or are empty: nothing was changed")
	}
	return first, checkText(first)
}

// unseen reads a line that the terminal does not show.
func unseen(ctx context.Context, std stdio, f *os.File, prompt string) (string, error) {
	fd := int(f.Fd())
	was, err := term.GetState(fd)
	if err != nil {
		return "", fmt.Errorf("read password: %w", err)
	}
	fmt.Fprint(std.err, prompt)
	line, err := typed(ctx, func() (string, error) {
		b, err := term.ReadPassword(fd)
		return string(b), err
	})
	fmt.Fprintln(std.err)
	if err != nil {
		// It may still be reading, and the shell needs a terminal that shows what is typed.
		return "", errors.Join(fmt.Errorf("read password: %w", err), term.Restore(fd, was))
	}
	return line, nil
}
