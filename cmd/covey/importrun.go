package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/covey-mail/covey/cmd/covey/internal/importer"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/migrate"
	"github.com/covey-mail/covey/node/admin"
)

// An importResult is the outcome for one account, as it is printed.
type importResult struct {
	importer.Result
	Error string `json:"error,omitempty"` // why the pass did not start or did not finish
}

// explainImport describes a result's error, and adds notes that name the commands to run next.
func explainImport(ctx context.Context, r importer.Result) importResult {
	result, user := importResult{Result: r}, r.User
	if cause := context.Cause(ctx); r.Err != nil && cause != nil {
		result.Error = "interrupted: " + cause.Error()
	} else if r.Err != nil {
		result.Error = r.Err.Error() + connectionAdvice(r.Err)
	}
	if r.Retained {
		result.Notes = append(result.Notes, fmt.Sprintf("to get back the messages that this pass deleted, finish the import and run `covey undelete %s --since %s`",
			shellQuote(user.Address), r.Started.Format("2006-01-02T15:04")))
	}
	if user.Quota > 0 && user.Bytes > user.Quota {
		result.Notes = append(result.Notes, fmt.Sprintf("with %s, the account is over its quota of %s and cannot receive mail: raise the quota with `covey user set %s --quota SIZE`",
			bytesize.Format(user.Bytes), bytesize.Format(user.Quota), user.Address))
	}
	return result
}

func (r *importResult) failed() bool { return r.Error != "" || r.Failed > 0 || r.FailedFolders > 0 }

// An importRun reports on the import of a list of accounts.
type importRun struct {
	importFlags
	std      stdio
	progress *importMeter

	mu       sync.Mutex    // guards the fields below and the output
	problems *bufio.Writer // the --report file; nil without one
	summary  importSummary
}

// importHeapLimit makes the garbage collector work harder before an import of very large folders
// exceeds 150 MiB. Below it, collections are rare.
const importHeapLimit = 108 << 20

func (f importFlags) run(ctx context.Context, std stdio, jobs []importer.Job, open importer.Opener) error {
	if f.Jobs < 1 {
		return usageError("--jobs must be at least 1")
	}
	client, err := f.client()
	if err != nil {
		return err
	}
	defer client.Close()
	if len(jobs) > 1 { // one error is enough if the node is not running
		if _, err := ops.DomainList.Call(ctx, client, admin.Empty{}); err != nil {
			return err
		}
	}
	if std.env.get("GOMEMLIMIT") == "" && std.env.get("GOGC") == "" {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(importHeapLimit))
		defer debug.SetGCPercent(debug.SetGCPercent(300))
	}
	r := &importRun{importFlags: f, std: std, progress: newImportMeter(std, len(jobs)), summary: importSummary{DryRun: f.DryRun, total: len(jobs)}}
	cfg := importer.Config{
		Admin: client, Open: open, Concurrency: f.Jobs, Exclude: f.Exclude, SkipMoved: f.More && f.List != "",
		Options:     migrate.Options{DryRun: f.DryRun, MaxSize: int64(f.MaxSize), Map: f.Map, AllowMassDelete: f.AllowMassDelete, More: f.More, RestoreDeleted: f.RestoreDeleted},
		NewProgress: r.progress.account, OnProblem: r.logProblem, OnResult: func(result importer.Result) { r.record(explainImport(ctx, result)) },
	}
	if dir, err := f.dir(); err == nil {
		cfg.DataDir, _ = os.Open(dir) // if this fails, the first request explains why
		defer cfg.DataDir.Close()
	}
	if f.Report == "" {
		importer.Run(ctx, cfg, jobs)
		return r.finish(ctx)
	}
	file, err := os.OpenFile(f.Report, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	r.problems = bufio.NewWriter(file)
	importer.Run(ctx, cfg, jobs)
	return errors.Join(r.finish(ctx), r.problems.Flush(), file.Close())
}

// logProblem adds a line to the --report file.
func (r *importRun) logProblem(address string, p migrate.Problem) {
	if r.problems == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// A write error is returned by the final Flush.
	_ = json.NewEncoder(r.problems).Encode(struct {
		Address string `json:"address"`
		migrate.Problem
	}{address, p})
}

const maxImportList = 128 << 20

// readImportList reads a list of accounts. An invalid line becomes a job that fails.
func readImportList(std stdio, name string, layout importer.Layout) ([]importer.Job, error) {
	list, err := std.readList(name, maxImportList)
	if err != nil {
		return nil, err
	}
	name = inputName(name)
	jobs, ignored := layout.Parse(list)
	if len(jobs) == 0 {
		return nil, fmt.Errorf("%s lists no accounts", name)
	}
	warnIgnored(std, name, ignored)
	if i := slices.IndexFunc(jobs, func(j importer.Job) bool { return j.Password != strings.TrimSpace(j.Password) }); i >= 0 {
		std.warn("%s, line %d: the password starts or ends with a space; if the login fails, remove it", name, jobs[i].Line)
	}
	if i := slices.IndexFunc(jobs, func(j importer.Job) bool { return j.Password != "" && !utf8.ValidString(j.From+j.Password) }); i >= 0 {
		std.warn("%s, line %d: the login name or password is not UTF-8, and is sent unchanged; if the login fails, save the file as UTF-8", name, jobs[i].Line)
	}
	return jobs, nil
}
