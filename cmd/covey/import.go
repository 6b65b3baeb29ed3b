package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/userfile"
)

type userImportCmd struct {
	dataFlags
	File     string   `arg:"" help:"The file; - for standard input."`
	DryRun   bool     `help:"Show what the file says, passwords hidden, and make nothing. Needs no node."`
	Columns  []string `help:"What the columns hold, in their order: address, password, quota, and - for those that do not count." placeholder:"NAME"`
	Encoding string   `help:"Encoding of the file, such as windows-1252, if it is not UTF-8 or UTF-16." placeholder:"NAME"`
}

// Help implements kong.HelpProvider.
func (userImportCmd) Help() string {
	return `Takes lines of an address and a password or {SCHEME}hash, the passwd-files of Dovecot, and tables from spreadsheets (CSV, tabs) in which a column is called password, in any of many languages.

Accounts that exist get the password of the file and keep the rest. A file that can be read in two ways is refused before any account is made; a line that is wrong is refused by itself.`
}

// Run reads the file and sends it to the node.
func (c *userImportCmd) Run(ctx context.Context, std stdio) error {
	in := std.in
	if c.File != "-" {
		f, err := os.Open(c.File)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	list, err := userfile.Read(in, userfile.Options{Columns: c.Columns, Encoding: c.Encoding})
	if err != nil {
		return fmt.Errorf("%s: nothing was imported: %w", c.File, err)
	}
	c.warn(std, list)
	if c.DryRun {
		return c.show(std, list)
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	p := importProgress{std: std, drawn: terminal(std.err), all: list.Accounts, last: time.Now()}
	total, err := list.Send(ctx, client, p.show)
	p.clear()
	if err != nil {
		return fmt.Errorf("after %s: %w", counted(total.Added+total.Updated, "account"), err)
	}
	return c.report(std, total)
}

// warn points out a file that has no rows, and short passwords.
func (c *userImportCmd) warn(std stdio, list *userfile.File) {
	rows, short, firstShort := 0, 0, 0
	for a, err := range list.All() {
		if rows++; err == nil && isShort(a.Secret) {
			short, firstShort = short+1, cmp.Or(firstShort, a.Line)
		}
	}
	name := c.File
	if name == "-" {
		name = "the input"
	}
	if rows == 0 {
		std.warn("%s contains no accounts: there is nothing to import", name)
	}
	if short > 0 {
		std.warn("%s has %s of fewer than %d characters, the first on line %d: short passwords are easy to guess",
			name, counted(short, "password"), shortPassword, firstShort)
	}
}

// report prints the sums and the first errors; refused lines make the command
// fail.
func (c *userImportCmd) report(std stdio, total admin.ImportResult) error {
	if c.JSON {
		if err := std.json(total); err != nil {
			return err
		}
	} else {
		fmt.Fprintf(std.out, "%d added, %d updated, %d unchanged, %d refused\n", total.Added, total.Updated, total.Same, total.Failed)
		printSome(std, total.Errors)
	}
	if total.Failed > 0 {
		return fmt.Errorf("%s refused: mend the file and import it again, what is there already stays", counted(total.Failed, "line"))
	}
	return nil
}

func printSome(std stdio, errs []string) {
	const most = 20
	for _, e := range errs[:min(most, len(errs))] {
		fmt.Fprintln(std.err, e)
	}
	if more := len(errs) - most; more > 0 {
		fmt.Fprintf(std.err, "and %d more; --json has all\n", more)
	}
}

// A dryAccount is one that would be made.
type dryAccount struct {
	Address  string `json:"address"`
	Password string `json:"password"` // of which kind
	Quota    *int64 `json:"quota,omitempty"`
}

// show prints what an import would make.
func (c *userImportCmd) show(std stdio, list *userfile.File) error {
	accounts, errs, rows := []dryAccount{}, []string{}, [][]string{}
	for a, err := range list.All() {
		if err != nil {
			errs = append(errs, fmt.Sprintf("line %d: %v", a.Line, err))
			continue
		}
		dry, quota := dryAccount{Address: a.Address, Password: hidden(a.Secret)}, "default"
		if a.Quota != userfile.NoQuota {
			dry.Quota, quota = &a.Quota, quotaText(a.Quota)
		}
		accounts = append(accounts, dry)
		rows = append(rows, []string{strconv.Itoa(a.Line), a.Address, dry.Password, quota})
	}
	var err error
	if c.JSON {
		err = std.json(map[string]any{"accounts": accounts, "errors": errs, "failed": len(errs)})
	} else if err = std.table("line address password quota", rows); err == nil {
		printSome(std, errs)
	}
	if err == nil && len(errs) > 0 {
		err = fmt.Errorf("%s would be refused, the first of them %s", counted(len(errs), "line"), errs[0])
	}
	return err
}

// hidden tells of a secret as much as shows whether it was read rightly.
func hidden(secret string) string {
	scheme, value, _ := strings.Cut(strings.TrimPrefix(secret, "{"), "}")
	if scheme == "PLAIN" {
		return counted(utf8.RuneCountInString(norm.NFC.String(value)), "character")
	}
	return "hash " + scheme
}

// importProgress shows how far an import is: on a terminal in one line drawn over
// itself, elsewhere in a line every ten seconds.
type importProgress struct {
	std   stdio
	drawn bool
	all   int
	last  time.Time // of a line
}

func (p *importProgress) show(is admin.ImportResult) {
	text := fmt.Sprintf("%d of %d: %d added, %d updated, %d unchanged, %d refused",
		is.Added+is.Updated+is.Same+is.Failed, p.all, is.Added, is.Updated, is.Same, is.Failed)
	if p.drawn {
		p.std.redraw(text)
	} else if time.Since(p.last) >= plainEvery {
		p.last = time.Now()
		fmt.Fprintln(p.std.err, text)
	}
}

func (p *importProgress) clear() {
	if p.drawn {
		p.std.redraw("")
	}
}
