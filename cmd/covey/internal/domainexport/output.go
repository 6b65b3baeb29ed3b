package domainexport

import (
	"cmp"
	"errors"
	"os"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/migrate/export"
	"github.com/covey-mail/covey/migrate/mailfile"
)

const mailDir = "mail"

// open creates the directory of an export, and marks it as incomplete. An incomplete export of the same
// domain is started over, because no cheap check can tell that an account is unchanged since then.
func open(dir, domain string) (*os.Root, error) {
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
	if mark, _ := root.ReadFile(export.Incomplete); string(mark) == domain {
		err = root.RemoveAll(mailDir)
	} else {
		err = mailfile.EachName(root, ".", func(name string) error {
			if name == "lost+found" {
				return nil
			}
			return covey.Errorf(covey.Exists, "%s is neither empty nor an incomplete export of %s; specify a new or empty directory", dir, domain)
		})
		if err == nil {
			err = cmp.Or(writeFile(root, export.Incomplete, domain), syncDir(root, "."))
		}
	}
	if err == nil {
		err = root.Mkdir(mailDir, 0o700)
	}
	if err != nil {
		root.Close()
		return nil, err
	}
	return root, nil
}

// writeFile replaces a file with one that only its owner can read, and syncs it.
func writeFile(root *os.Root, name, text string) error {
	_ = root.Remove(name) // if it remains, Create fails
	f, err := mailfile.Create(root, name)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return cmp.Or(err, f.Sync(), f.Close())
}

func syncDir(root *os.Root, name string) error {
	dir, err := root.Open(name)
	if err != nil {
		return err
	}
	return cmp.Or(dir.Sync(), dir.Close())
}

// A table holds the rows of a CSV file.
type table struct{ strings.Builder }

// add adds a row. Unlike package csv it quotes every cell, so that an address that starts with # is
// not read as a comment, nor a semicolon as a separator.
func (t *table) add(cells ...string) {
	for i, cell := range cells {
		cells[i] = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
	}
	t.WriteString(strings.Join(cells, ",") + "\n")
}
