package domainexport

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/migrate/export"
	"github.com/covey-mail/covey/migrate/mailfile"
)

const mailDir = "mail"

// An output is the directory of an export. Only its owner can read what is created in it.
type output struct {
	root     *os.Root
	progress string // the domain's subdirectory of export.Incomplete

	accounts, aliases, mail, calendars, omitted, readme *file

	files []*file // all of the above
	err   error   // from creating them
}

// open starts or continues the export of a domain. All files but the accounts' mail are written again.
func open(dir, domain string) (*output, error) {
	if err := mailfile.CheckLink(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	o := &output{root: root, progress: path.Join(export.Incomplete, domain)}
	if !o.has(o.progress) {
		o.err = mailfile.EachName(root, ".", func(name string) error {
			if name == "lost+found" {
				return nil
			}
			return covey.Errorf(covey.Exists, "%s is neither empty nor an incomplete export of %s; specify a new or empty directory", dir, domain)
		})
	}
	if o.err == nil {
		o.err = cmp.Or(root.MkdirAll(o.progress, 0o700), root.MkdirAll(mailDir, 0o700))
	}
	o.accounts = o.create("accounts.csv", "address,password,quota_bytes,name,disabled")
	o.aliases = o.create("aliases.csv", "address,targets,list,members_only,named_senders,senders,except")
	o.mail = o.create("mail.csv", "address,path")
	o.calendars = o.create("calendars.csv", "address,path")
	o.omitted = o.create("omitted.txt", "In addition to what README.txt lists, this export omits:")
	o.readme = o.create("README.txt", "Export of "+domain+". It is complete unless this directory contains "+export.Incomplete+".")
	if o.err != nil {
		o.close()
		return nil, o.err
	}
	return o, nil
}

func (o *output) create(name, header string) *file {
	if o.err != nil {
		return nil
	}
	_ = o.root.Remove(name) // if it remains, Create fails
	f := &file{name: name}
	f.file, o.err = mailfile.Create(o.root, name)
	if o.err != nil {
		return nil
	}
	f.buffer = bufio.NewWriter(f.file)
	f.line(header)
	o.files = append(o.files, f)
	return f
}

func (o *output) has(name string) bool {
	_, err := o.root.Lstat(name)
	return err == nil
}

// readProgress returns the zero value if the account has to be exported again.
func (o *output) readProgress(name string) (p progress) {
	b, err := o.root.ReadFile(path.Join(o.progress, name))
	if err != nil || json.Unmarshal(b, &p) != nil || !o.has(path.Join(mailDir, name)) {
		return progress{}
	}
	return p
}

// writeProgress need not sync, because the mail is already on disk, and a lost record only repeats the work.
func (o *output) writeProgress(name string, p progress) error {
	b, _ := json.Marshal(p) // cannot fail
	return o.root.WriteFile(path.Join(o.progress, name), b, 0o600)
}

// discard deletes what an earlier attempt has written for an account.
func (o *output) discard(name string) error {
	return cmp.Or(o.root.RemoveAll(path.Join(o.progress, name)), o.root.RemoveAll(path.Join(mailDir, name)))
}

// finish writes the files to disk, and marks the export as complete if every account is.
func (o *output) finish(r Report) error {
	o.readme.line("\nTo import it into Covey, run these commands in this directory:\n\n    " + strings.Join(r.Commands, "\n    "))
	o.readme.line("\nThe export omits what omitted.txt lists, and:\n\n  * " + strings.Join(r.Omitted, "\n  * "))
	o.readme.line("\nKeep accounts.csv private, because it has password hashes. Do not open it in a spreadsheet, which would take some names for formulas.")
	for _, f := range o.files {
		if err := cmp.Or(f.buffer.Flush(), f.file.Sync()); err != nil {
			return err
		}
	}
	if r.Incomplete > 0 {
		return nil
	}
	dir, err := o.root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Sync(); err != nil { // the files must exist before the mark is gone
		return err
	}
	return cmp.Or(o.root.RemoveAll(export.Incomplete), dir.Sync())
}

func (o *output) close() {
	for _, f := range o.files {
		f.file.Close()
	}
	o.root.Close()
}

// A file is a text file that is written line by line. Its buffer keeps the first error for output.finish.
type file struct {
	name   string
	file   *os.File
	buffer *bufio.Writer
	lines  int
}

func (f *file) line(text string) {
	_, _ = f.buffer.WriteString(text + "\n")
	f.lines++
}

// row writes a CSV row. Unlike package csv it quotes every cell, so that an address that starts with # is
// not read as a comment, nor a semicolon as a separator.
func (f *file) row(cells ...string) {
	for i, cell := range cells {
		cells[i] = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
	}
	f.line(strings.Join(cells, ","))
}
