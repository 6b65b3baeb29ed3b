// Package export writes an account's mail to a Maildir or to mbox files.
//
// It writes through an os.Root into an empty directory and only creates new files, so no folder name
// can make it touch anything else.
package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/migrate/maildir"
	"github.com/covey-mail/covey/migrate/mailfile"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A Format is a way to store mail in files.
type Format string

// The formats.
const (
	Maildir Format = "maildir"
	Mbox    Format = "mbox"
)

// Incomplete is the name of a file that exists until an export has ended and is on disk. A single
// mbox file has this as a suffix instead.
const Incomplete = "EXPORT-INCOMPLETE"

// maxFailures limits the failures that a Report lists. All are counted.
const maxFailures = 1000

// Options select what is exported.
type Options struct {
	Format Format

	// Folder limits the export to a folder and its subfolders. With Mbox and a path that ends in
	// ".mbox", only that folder is written, and the path is the file.
	Folder string

	Progress func(done, total int) // called after each message; may be nil

	// AddFiles, if not nil, adds other data to the export of a whole account, before that is synced.
	AddFiles func(*os.Root) error
}

// A Report accounts for every message that the source listed.
type Report struct {
	Folders  []FolderReport `json:"folders"`
	Exported int            `json:"exported"`
	Failed   int            `json:"failed"`
	Bytes    int64          `json:"bytes"`
	Failures []Failure      `json:"failures,omitempty"`
	Notes    []string       `json:"notes,omitempty"` // what the format could not represent

	// Salvaged counts the exported messages that lack a part other than their body. Failures lists them.
	Salvaged int `json:"salvaged,omitempty"`
}

// A FolderReport counts the messages of one folder.
type FolderReport struct {
	Name     string `json:"name"`
	Exported int    `json:"exported"`
	Failed   int    `json:"failed"`
}

// A Failure is a message, or the rest of a folder, that could not be read.
type Failure struct {
	Folder  string `json:"folder"`
	Message string `json:"message,omitempty"`
	Error   string `json:"error"`

	Salvaged bool `json:"salvaged,omitempty"` // the messages were exported, without the part that Error names
}

// A writer writes one format. Each Begin is followed by End.
type writer interface {
	Begin(transfer.Folder) error
	Add(*transfer.Message, io.Reader) error
	End() error
	Finish() error
}

type run struct {
	Report
	source   transfer.Source
	progress func(done, total int)
	total    int

	firstSalvaged covey.UID // where the range in the last of Failures begins; 0 if it has ended
}

// Run exports source to path, which must not exist or be an empty directory. Messages that are
// corrupt or were deleted meanwhile are counted in the report, and do not stop the rest. An error
// means that the export is incomplete.
func Run(ctx context.Context, source transfer.Source, path string, o Options) (Report, error) {
	if o.Format != Maildir && o.Format != Mbox {
		return Report{}, covey.Errorf(covey.Invalid, "unknown export format %q", o.Format)
	}
	r := run{Report: Report{Folders: []FolderReport{}}, source: source, progress: o.Progress}
	folders, err := source.Folders(ctx)
	if err == nil && o.Folder != "" {
		folders, err = selectFolder(folders, o.Folder)
	}
	switch {
	case err != nil:
	case o.Format == Mbox && o.Folder != "" && strings.HasSuffix(path, ".mbox"):
		err = r.toFile(ctx, folders, path)
	default:
		err = r.toDirectory(ctx, folders, path, o)
	}
	return r.Report, err
}

// selectFolder returns the named folder, followed by its subfolders.
func selectFolder(folders []transfer.Folder, name string) ([]transfer.Folder, error) {
	name, err := storage.CleanName(strings.TrimSuffix(name, "/"))
	if err != nil {
		return nil, err
	}
	// Default folders exist before the first message arrives, although they are not stored.
	selected := []transfer.Folder{{Name: name, Missing: !slices.ContainsFunc(storage.DefaultFolders(), func(d storage.DefaultFolder) bool { return d.Name == name })}}
	for _, f := range folders {
		if f.Name == name && !f.Missing {
			selected[0] = f
		} else if strings.HasPrefix(f.Name, name+"/") {
			selected = append(selected, f)
		}
	}
	if !slices.ContainsFunc(selected, func(f transfer.Folder) bool { return !f.Missing }) {
		return nil, covey.Errorf(covey.NotFound, "the account has no folder %q; separate subfolders with a slash, as in Work/2024", name)
	}
	return selected, nil
}

func (r *run) note(text string) { r.Notes = append(r.Notes, text) }

func (r *run) toDirectory(ctx context.Context, folders []transfer.Folder, path string, o Options) error {
	root, err := openEmpty(path)
	if err != nil {
		return err
	}
	defer root.Close()
	marker, err := mailfile.Create(root, Incomplete)
	if err != nil {
		return err
	}
	if err := cmp.Or(marker.Close(), syncDir(root)); err != nil {
		return err
	}
	var w writer = &mboxWriter{root: root, note: r.note}
	if o.Format == Maildir {
		w, err = r.startMaildir(ctx, root, o)
	}
	if err == nil && o.AddFiles != nil && o.Folder == "" {
		err = o.AddFiles(root)
	}
	if err == nil {
		err = r.write(ctx, w, folders, root)
	}
	if err != nil {
		return fmt.Errorf("%w; the export in %s is incomplete: delete it and export again", err, path)
	}
	return cmp.Or(root.Remove(Incomplete), syncDir(root))
}

// startMaildir creates a Maildir. If the whole account is exported, it adds the Sieve scripts.
func (r *run) startMaildir(ctx context.Context, root *os.Root, o Options) (*maildir.Writer, error) {
	w, err := maildir.NewWriter(root, r.note)
	source, ok := r.source.(transfer.ScriptSource)
	if err != nil || !ok || o.Folder != "" {
		return w, err
	}
	scripts, err := source.Scripts(ctx)
	if isLoss(err) {
		r.note(fmt.Sprintf("Sieve scripts are not exported: %v", err))
	} else if err != nil {
		return nil, err
	}
	return w, w.AddScripts(scripts)
}

func openEmpty(path string) (*os.Root, error) {
	if err := mailfile.CheckLink(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	err = mailfile.EachName(root, ".", func(name string) error {
		if name == "lost+found" {
			return nil
		}
		return covey.Errorf(covey.Exists, "%s is not empty; specify a new or empty directory", path)
	})
	if err != nil {
		root.Close()
		return nil, err
	}
	return root, nil
}

func (r *run) toFile(ctx context.Context, folders []transfer.Folder, path string) error {
	if folders[0].Missing || folders[0].NoSelect {
		return covey.Errorf(covey.Invalid, "folder %q has only subfolders; specify a directory to export them", folders[0].Name)
	}
	if len(folders) > 1 {
		r.note(fmt.Sprintf("the subfolders of %q are not in the file; specify a directory to export them too", folders[0].Name))
	}
	root, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer root.Close()
	name := filepath.Base(path)
	partial := name + "." + Incomplete
	for _, name := range []string{name, partial} {
		if _, err := root.Lstat(name); err == nil {
			return covey.Errorf(covey.Exists, "%s already exists; specify a new file", filepath.Join(root.Name(), name))
		}
	}
	if err := r.write(ctx, &mboxWriter{root: root, note: r.note, only: partial}, folders[:1], root); err != nil {
		if !errors.Is(err, os.ErrExist) {
			_ = root.Remove(partial) // if this fails, its name says what it is
		}
		return err
	}
	// Claiming the name first keeps the rename from replacing a file that appeared meanwhile.
	claim, err := mailfile.Create(root, name)
	if err != nil {
		return err
	}
	return cmp.Or(claim.Close(), root.Rename(partial, name), syncDir(root))
}

func syncDir(root *os.Root) error {
	dir, err := root.Open(".")
	if err != nil {
		return err
	}
	return cmp.Or(dir.Sync(), dir.Close())
}

func (r *run) write(ctx context.Context, w writer, folders []transfer.Folder, root *os.Root) error {
	for _, f := range folders {
		r.total += f.Messages
	}
	for _, f := range folders {
		err := w.Begin(f)
		if err == nil && !f.Missing && !f.NoSelect {
			err = r.writeFolder(ctx, w, f)
		}
		if err := cmp.Or(err, w.End()); err != nil {
			return fmt.Errorf("folder %q: %w", f.Name, err)
		}
	}
	return cmp.Or(w.Finish(), syncAll(root))
}

// isLoss reports whether err concerns only one message or folder. Other errors, such as a full disk
// or an unreachable node, would recur for all the rest.
func isLoss(err error) bool { return errors.Is(err, covey.NotFound) || errors.Is(err, covey.Corrupt) }

func (r *run) writeFolder(ctx context.Context, w writer, f transfer.Folder) error {
	r.Folders = append(r.Folders, FolderReport{Name: f.Name})
	counts := &r.Folders[len(r.Folders)-1]
	fail := func(where string, n int, err error) {
		counts.Failed, r.Failed = counts.Failed+n, r.Failed+n
		if len(r.Failures) < maxFailures {
			r.Failures = append(r.Failures, Failure{Folder: f.Name, Message: where, Error: err.Error()})
		}
	}
	if f.Ref == "" && f.UIDValidity == 0 { // added by selectFolder
		return nil
	}
	r.firstSalvaged = 0
	hasGaps := false
	err := r.source.Messages(ctx, f, func(m *transfer.Message) error {
		if m.Skip != "" {
			return nil
		}
		switch size, err := writeMessage(w, m); {
		case err == nil:
			counts.Exported, r.Exported, r.Bytes = counts.Exported+1, r.Exported+1, r.Bytes+size
			r.noteSalvaged(f, m)
		case m.Key == "" && isLoss(m.Err): // any number of messages
			hasGaps = true
			fail(m.Where, 0, err)
		case m.Err != nil && !m.Salvaged, isLoss(err):
			fail(m.Where, 1, err)
		default:
			return fmt.Errorf("%s: %w", m.Where, err)
		}
		if r.progress != nil {
			r.progress(r.Exported+r.Failed, r.total)
		}
		return ctx.Err()
	})
	unlisted := max(f.Messages-counts.Exported-counts.Failed, 0)
	if isLoss(err) {
		fail("", unlisted, err)
		return nil
	}
	if hasGaps && err == nil {
		counts.Failed += unlisted
		r.Failed += unlisted
	}
	return err
}

// noteSalvaged lists an exported message if it is incomplete. Neighbors with the same error share an entry.
func (r *run) noteSalvaged(f transfer.Folder, m *transfer.Message) {
	if !m.Salvaged {
		r.firstSalvaged = 0
		return
	}
	r.Salvaged++
	last := len(r.Failures) - 1
	if r.firstSalvaged != 0 && r.Failures[last].Error == m.Err.Error() {
		r.Failures[last].Message = fmt.Sprintf("UIDs %d to %d", r.firstSalvaged, m.UID)
	} else if len(r.Failures) < maxFailures {
		r.firstSalvaged = m.UID
		r.Failures = append(r.Failures, Failure{Folder: f.Name, Message: m.Where, Error: m.Err.Error(), Salvaged: true})
	}
}

func writeMessage(w writer, m *transfer.Message) (size int64, err error) {
	if m.Err != nil && !m.Salvaged {
		return 0, m.Err
	}
	content, err := m.Open()
	if err != nil {
		return 0, err
	}
	defer content.Close()
	counted := &io.LimitedReader{R: content, N: 1 << 62}
	err = w.Add(m, counted)
	return 1<<62 - counted.N, err
}
