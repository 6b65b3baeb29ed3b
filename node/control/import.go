package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// Limits of one import request. A large file is sent in several requests.
const (
	maxImportLines  = 10000
	maxImportErrors = 100
)

// ImportUsers creates or updates accounts from a batch of lines. An invalid line is counted in the
// result and does not stop the others.
func (s *Server) ImportUsers(ctx context.Context, r admin.ImportRequest) (admin.ImportResult, error) {
	if len(r.Lines) > maxImportLines {
		return admin.ImportResult{}, covey.Errorf(covey.TooBig, "cannot import %d lines in one request: the limit is %d", len(r.Lines), maxImportLines)
	}
	if len(r.Quotas) != 0 && len(r.Quotas) != len(r.Lines) {
		return admin.ImportResult{}, covey.Errorf(covey.Invalid, "import of %d lines with %d quotas", len(r.Lines), len(r.Quotas))
	}
	var res admin.ImportResult
	var failed []directory.LineError
	for quota, lines := range byQuota(r) {
		done, err := s.cfg.Directory.Import(ctx, strings.NewReader(strings.Join(lines, "\n")), quota, nil)
		res.Added += done.Added
		res.Updated += done.Updated
		res.Same += done.Unchanged
		res.Failed += done.Failed
		failed = append(failed, done.Errors...)
		if err != nil {
			return res, err
		}
	}
	slices.SortFunc(failed, func(a, b directory.LineError) int { return cmp.Compare(a.Line, b.Line) })
	for _, e := range failed[:min(len(failed), maxImportErrors)] {
		res.Errors = append(res.Errors, fmt.Sprintf("line %d: %v", r.First+e.Line-1, e.Err))
	}
	return res, nil
}

// byQuota groups the lines by quota. Lines of other groups are replaced by empty ones, to preserve
// the line numbers.
func byQuota(r admin.ImportRequest) map[int64][]string {
	if len(r.Quotas) == 0 {
		return map[int64][]string{directory.DefaultQuota: r.Lines}
	}
	groups := make(map[int64][]string)
	for i, quota := range r.Quotas {
		if quota < 0 {
			quota = directory.DefaultQuota
		}
		if r.Lines[i] == "" {
			continue
		}
		for len(groups[quota]) < i {
			groups[quota] = append(groups[quota], "")
		}
		groups[quota] = append(groups[quota], r.Lines[i])
	}
	return groups
}
