package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/node/admin"
)

// pseudoTerminal returns both ends of a terminal: that of the person and that of the program.
func pseudoTerminal(t *testing.T) (person, program *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("there are no terminals here: %v", err)
	}
	t.Cleanup(func() { person.Close() })
	fd := int(person.Fd())
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	if program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Skipf("there are no terminals here: %v", err)
	}
	t.Cleanup(func() { program.Close() })
	return person, program
}

// atTerminal runs a command line for somebody who answers each question, a text of what is
// printed, with a line.
func atTerminal(t *testing.T, answers [][2]string, args ...string) result {
	t.Helper()
	person, program := pseudoTerminal(t)
	out, errs := newLines(), newLines()
	var wg sync.WaitGroup
	code := -1
	wg.Go(func() { code = run(t.Context(), args, stdio{program, out, errs, environOf(t)}) })
	for _, a := range answers {
		errs.await(t, a[0])
		if _, err := io.WriteString(person, a[1]+"\n"); err != nil {
			t.Fatal(err)
		}
	}
	wg.Wait()
	return result{code, out.String(), errs.String()}
}

// Whoever removes an account at a terminal is asked, a script is not.
func TestUserRemoveAsks(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	for _, name := range []string{"ann", "bea", "kai"} {
		ok(t, "secret\n", "user", "add", name+"@example.org")
	}
	ok(t, "", "alias", "add", "info@example.org", "ann@example.org", "bea@example.org")
	sure := "permanently delete ann@example.org and its mail (0 messages, 0 B). Type yes to continue: "
	if r := atTerminal(t, [][2]string{{sure, "no"}}, "user", "remove", "ann@example.org"); r.code != 1 || !strings.Contains(r.err, "canceled") {
		t.Errorf("after a no: %+v", r)
	}
	ok(t, "", "user", "show", "ann@example.org")
	r := atTerminal(t, [][2]string{{sure, "yes"}, {"point to the account: info@example.org. Type yes to remove it", "yes"}}, "user", "remove", "ann@example.org")
	if list := decoded[[]admin.Alias](t, "", "alias", "list"); r.code != 0 || len(list) != 1 || len(list[0].Targets) != 1 {
		t.Errorf("after a yes: %+v, aliases %+v", r, list)
	}
	r = atTerminal(t, [][2]string{{"Type yes to continue", "yes"}, {"Type yes to remove it", ""}}, "user", "remove", "bea@example.org")
	if list := decoded[[]admin.Alias](t, "", "alias", "list"); r.code != 0 || len(list) != 1 || !strings.Contains(r.err, "still points to the removed account bea@example.org") {
		t.Errorf("with the alias left: %+v, aliases %+v", r, list)
	}
	if r := atTerminal(t, nil, "user", "remove", "kai@example.org", "--yes"); r.code != 0 || r.err != "" {
		t.Errorf("with --yes: %+v", r)
	}
}

func TestPasswordAtATerminal(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	if r := atTerminal(t, [][2]string{{"Password for ann@example.org: ", "moon"}, {"Repeat password: ", "sun"}}, "user", "add", "ann@example.org"); r.code != 1 || !strings.Contains(r.err, "do not match") {
		t.Errorf("two passwords: %+v", r)
	}
	if r := atTerminal(t, [][2]string{{"Password for ann@example.org: ", "marble tundra oboe"}, {"Repeat password: ", "marble tundra oboe"}}, "user", "add", "ann@example.org"); r.code != 0 {
		t.Errorf("one password: %+v", r)
	}
	ok(t, "", "cluster", "set", "--min-password-length", "10")
	dir := t.TempDir()
	for _, c := range []struct{ args, password, reason string }{
		{"user add bea@example.org", "password123", "too common"},
		{"passwd ann@example.org", "tq7#vbnx2", "at least 10 characters"},
		{"init --hostname mx.example.org --domain example.org --account boss@example.org --no-acme --data " + dir + " --config " + dir + "/covey.toml", "password", "too common"},
	} {
		args := strings.Fields(c.args)
		answers := [][2]string{{"assword for ", c.password}, {"Repeat password: ", c.password}}
		if args[0] == "init" {
			answers = append([][2]string{{"Blocklists to use", "none"}, {"Let cron", "no"}, {"colleagues?", "yes"}}, answers...)
		}
		if r := atTerminal(t, answers, args...); r.code != 1 || !strings.Contains(r.err, c.reason) {
			t.Errorf("%s, typed: got %+v, want an error with %q", c.args, r, c.reason)
		}
		if r := covey(t, c.password+"\n", args...); r.code != 0 || !strings.Contains(r.err, c.reason) {
			t.Errorf("%s, piped: got %+v, want a warning with %q", c.args, r, c.reason)
		}
	}
	if r := covey(t, "copper lagoon thistle\n", "passwd", "ann@example.org"); r.code != 0 || r.err != "" {
		t.Errorf("a good password: %+v", r)
	}
}

// Ctrl-C at a question ends the command, and leaves a terminal that shows what is typed.
func TestInterruptAtAQuestion(t *testing.T) {
	t.Parallel()
	person, program := pseudoTerminal(t)
	stop := errors.New("somebody pressed a key")
	for name, ask := range map[string]func(context.Context, stdio) error{
		"password": func(ctx context.Context, io stdio) error { _, err := readPassword(ctx, io, "Password: "); return err },
		"yes":      func(ctx context.Context, io stdio) error { return io.confirm(ctx, "All goes.") },
	} {
		removed, err := unix.IoctlGetTermios(int(program.Fd()), unix.TCGETS)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		errs, done := newLines(), make(chan error, 1)
		go func() { done <- ask(ctx, stdio{program, io.Discard, errs, environOf(t)}) }()
		errs.await(t, ": ")
		for range time.Tick(time.Millisecond) { // until it reads
			if is, err := unix.IoctlGetTermios(int(program.Fd()), unix.TCGETS); err != nil || name != "password" || is.Lflag&unix.ECHO == 0 {
				break
			}
		}
		cancel(stop)
		if err := <-done; !errors.Is(err, stop) {
			t.Errorf("%s: %v", name, err)
		}
		is, err := unix.IoctlGetTermios(int(program.Fd()), unix.TCGETS)
		if err != nil || is.Lflag != removed.Lflag {
			t.Errorf("%s: the terminal is left in mode %x, %v; it had %x", name, is.Lflag, err, removed.Lflag)
		}
		if _, err := io.WriteString(person, "\n"); err != nil { // ends what still reads
			t.Fatal(err)
		}
	}
}

func TestUserSecureAsks(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	ok(t, "secret\n", "user", "add", "ann@example.org")
	for answer, code := range map[string]int{"": 1, "n": 1, "y": 0} {
		r := atTerminal(t, [][2]string{{"Continue? [y/N]", answer}}, "user", "secure", "ann@example.org")
		if r.code != code || strings.Contains(r.out, "new password") != (code == 0) {
			t.Errorf("after %q: %+v", answer, r)
		}
	}
}
