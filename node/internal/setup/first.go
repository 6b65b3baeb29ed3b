package setup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
)

const (
	pollInterval     = time.Second
	maxRetryInterval = 10 * time.Minute
	takeOverAfter    = 10 * time.Second // how long the node that applies the file may be unreachable
	maxErrorText     = 2000             // bytes
)

// A First applies a node's set-up file to a cluster that has just been founded. All exported fields are
// required, except File.
type First struct {
	File      string // if it is empty and the set-up is this node's task, the set-up is canceled
	Getenv    func(string) string
	Directory *directory.Service
	Self      covey.NodeID
	Connected func(covey.NodeID) bool
	Logger    *slog.Logger

	failure atomic.Pointer[string] // of this node's last attempt, in case the directory cannot store it

	// These are used only by Run.
	lastContact  time.Time          // with the node that applies the file
	tried        setupfile.Document // in the last attempt
	firstAttempt time.Time          // with that content
	nextAttempt  time.Time
}

// Run returns when the set-up is no longer pending, or ctx is done. Every node runs it, so that another
// can continue if the founder is lost.
func (f *First) Run(ctx context.Context, a *Applier) {
	ctx = asOperator(ctx, firstCaller)
	f.lastContact = time.Now()
	wasPending := false
	for range job.NowAndEvery(ctx, pollInterval) {
		// The text is set before any other node can join, but a new node may not have received it yet.
		if a.catchUp(ctx) != nil {
			continue
		}
		state, ok := loadPending(f.Directory)
		switch {
		case !ok:
			if f.File != "" && !wasPending {
				f.Logger.Info("ignoring [cluster] setup_file, which applies only to a new cluster: use `covey apply` for changes")
			}
			return
		case state.Node != f.Self:
			f.takeOverIfLost(ctx, state)
		default:
			f.report(ctx, f.advance(ctx, a, state))
		}
		wasPending = true
	}
}

// takeOverIfLost makes this node responsible. If several do so at once, the last write decides, and each
// reads the text again before it acts.
func (f *First) takeOverIfLost(ctx context.Context, state pending) {
	f.failure.Store(nil)
	if f.Connected(state.Node) {
		f.lastContact = time.Now()
	}
	// A node without a file takes over only to cancel, so it waits until the other node cannot return.
	responsible, _ := f.Directory.Node(state.Node)
	mayTakeOver := f.File != "" || responsible.State == directory.Removed
	if !mayTakeOver || time.Since(f.lastContact) < takeOverAfter {
		return
	}
	f.Logger.Info("continuing the set-up of the new cluster in place of an unreachable node", "unreachable", state.Node.String())
	f.lastContact = time.Now()
	state.Node = f.Self
	if err := storePending(ctx, f.Directory, state); err != nil {
		f.Logger.Warn("cannot take over the set-up", "err", err)
	}
}

// advance makes an attempt if one is due. It reads the files each time, so that a correction needs no restart.
func (f *First) advance(ctx context.Context, a *Applier, state pending) error {
	if f.File == "" {
		f.Logger.Info("canceling the unfinished set-up of the cluster")
		return clearPending(ctx, f.Directory)
	}
	doc, err := f.read()
	if err != nil {
		f.tried = setupfile.Document{}
		return err
	}
	if !reflect.DeepEqual(doc, f.tried) {
		f.tried = doc
		f.firstAttempt = time.Now()
	} else if time.Now().Before(f.nextAttempt) {
		return nil
	}
	err = f.attempt(ctx, a, doc, state)
	// Back off, because each failed operation adds an entry to the audit log.
	f.nextAttempt = time.Now().Add(min(time.Since(f.firstAttempt)/4, maxRetryInterval))
	if errors.Is(err, errNotNew) {
		f.Logger.Warn("not applying the set-up file: use `covey apply`", "reason", err)
	} else if err != nil {
		return err
	}
	return clearPending(ctx, f.Directory)
}

func (f *First) read() (setupfile.Document, error) {
	text, err := readRegularFile(f.File, setupfile.MaxSize)
	if err != nil {
		return setupfile.Document{}, err
	}
	source := setupfile.Source{Name: f.File, Dir: filepath.Dir(f.File), ReadFile: readRegularFile, Getenv: f.Getenv}
	doc, err := source.Parse(text)
	if err == nil && len(text) == 0 { // an editor may be about to write it
		err = fmt.Errorf("%s is empty", f.File)
	}
	return doc, err
}

// attempt applies [backup] last and by itself, so that the operator can log in while its destination is
// down, and so that the retries touch nothing else.
func (f *First) attempt(ctx context.Context, a *Applier, doc setupfile.Document, state pending) error {
	past, err := readHistory(f.Directory)
	if err != nil {
		return err
	}
	backupOnly := setupfile.Document{Name: doc.Name, Backup: doc.Backup}
	if !state.BackupOnly {
		if doc.Backup != nil && !doc.Backup.Target.IsSet() && !past.backupSet {
			return fmt.Errorf("%s: line %d: %s", f.File, doc.Backup.Line, needsDestination)
		}
		doc.Backup = nil
		skipped, err := applyPart(ctx, a, doc, past)
		if err != nil {
			return err
		}
		for _, skip := range skipped {
			f.Logger.Warn("skipped a part of the set-up file", "line", skip.Line, "reason", skip.Reason)
		}
		f.failure.Store(nil)
		if err := storePending(ctx, f.Directory, pending{Node: f.Self, BackupOnly: true}); err != nil {
			return err
		}
	}
	skipped, err := applyPart(ctx, a, backupOnly, past)
	if err != nil {
		return err
	}
	if len(skipped) > 0 { // a cluster without its backups must not look healthy
		return fmt.Errorf("%s: %s", f.File, skipped[0])
	}
	f.Logger.Info("applied the set-up file", "file", f.File)
	return nil
}

func applyPart(ctx context.Context, a *Applier, doc setupfile.Document, past *history) ([]setupfile.Skip, error) {
	result, err := a.apply(ctx, setupfile.Request{Document: doc}, past)
	if err == nil && result.Error != "" {
		err = errors.New(result.Error)
	}
	return result.Skipped, err
}

// readRegularFile rejects pipes and devices, whose reads could block the node's shutdown.
func readRegularFile(path string, limit int64) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return durable.ReadFile(durable.OS(), path, limit)
}

// report logs a new failure, and stores it for the status of all nodes.
func (f *First) report(ctx context.Context, failure error) {
	if failure == nil || ctx.Err() != nil {
		return
	}
	job.Fail(ctx, failure)
	text := textclean.Line(strings.ReplaceAll(failure.Error(), "\n", "; "), maxErrorText)
	previous := f.failure.Swap(&text)
	if previous == nil || *previous != text {
		f.Logger.Error("cannot apply the set-up file; retrying", "err", text)
	}
	state, ok := loadPending(f.Directory)
	if !ok || state.Node != f.Self || state.Error == text { // another node may have taken over during the attempt
		return
	}
	state.Error = text
	_ = storePending(ctx, f.Directory, state) // the next attempt tries again, and Warnings has the text meanwhile
}

// Warnings returns the status finding for a set-up that has failed. It is safe for concurrent use.
func (f *First) Warnings() []admin.Finding {
	state, ok := loadPending(f.Directory)
	if own := f.failure.Load(); own != nil {
		state.Error = *own
	}
	if !ok || state.Error == "" {
		return nil
	}
	fix := "correct the cause, and the file is applied automatically"
	if state.BackupOnly {
		fix = "correct the cause, and [backup] is applied automatically; the rest of the file has been applied, so changes there need `covey apply`"
	}
	return []admin.Finding{{
		Check: "setup", Status: admin.FindingProblem,
		Message: "the set-up of the new cluster is not finished: " + state.Error,
		Fix:     fix + "; to cancel instead, restart the nodes without [cluster] setup_file",
	}}
}
