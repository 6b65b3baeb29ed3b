package userfile

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/credential"
	"github.com/covey-mail/covey/node/admin"
)

// Limits on one request. A line costs 1, and a plaintext password costs plaintextCost more, because
// hashing it takes the node about 20 ms. Short requests keep progress reports frequent.
const (
	maxLines      = 1000
	maxCost       = 1000
	plaintextCost = 20
	disabledCost  = 5 // each such account takes a Raft command of its own
)

// Send creates the file's accounts on a node, and updates the passwords of existing ones. It calls
// progress after each request, from the calling goroutine. On error, the result shows how far the
// import got. Call Send again to resume.
func (f *File) Send(ctx context.Context, c *admin.Client, progress func(admin.ImportResult)) (admin.ImportResult, error) {
	return f.SendWith(ctx, func(ctx context.Context, batch admin.ImportRequest) (admin.ImportResult, error) {
		return ops.UserImport.Call(ctx, c, batch)
	}, progress)
}

// An ImportFunc runs the operation admin.UserImport.
type ImportFunc func(context.Context, admin.ImportRequest) (admin.ImportResult, error)

// SendWith is like Send, but makes its requests with a function.
func (f *File) SendWith(ctx context.Context, call ImportFunc, progress func(admin.ImportResult)) (admin.ImportResult, error) {
	s := sender{call: call, total: admin.ImportResult{Errors: []string{}, IgnoredColumns: f.Ignored, Guests: f.Guests, SystemAccounts: f.SystemAccounts}}
	for a, err := range f.All() {
		if err != nil {
			s.total.Failed++
			s.total.Errors = append(s.total.Errors, fmt.Sprintf("line %d: %v", a.Line, err))
			continue
		}
		if s.full(a) {
			if err := s.send(ctx); err != nil {
				return s.total, err
			}
			progress(s.total)
		}
		s.add(a)
	}
	return s.total, s.send(ctx)
}

// A sender batches accounts into requests.
type sender struct {
	call  ImportFunc
	batch []Account
	cost  int
	total admin.ImportResult
}

func (s *sender) full(a Account) bool {
	return len(s.batch) > 0 && (s.cost >= maxCost || a.Line-s.batch[0].Line >= maxLines)
}

func (s *sender) add(a Account) {
	s.batch = append(s.batch, a)
	s.cost++
	if strings.HasPrefix(a.Secret, plainPrefix) {
		s.cost += plaintextCost
	}
	if a.Disabled {
		s.cost += disabledCost
	}
}

// request converts accounts to a request. Lines without an account are sent as empty lines, so that
// the node's errors have the right line numbers. Unneeded fields are left out, because older nodes
// reject the fields that they do not know.
func request(batch []Account) admin.ImportRequest {
	first := batch[0].Line
	n := batch[len(batch)-1].Line - first + 1
	r := admin.ImportRequest{First: first, Lines: make([]string, n)}
	for _, a := range batch {
		i := a.Line - first
		r.Lines[i] = a.Address
		if strings.HasPrefix(a.Address, "#") { // quote the local part, or the node would skip the line as a comment
			r.Lines[i] = `"` + strings.Replace(a.Address, "@", `"@`, 1)
		}
		if a.Secret != "" {
			r.Lines[i] += " " + a.Secret
		}
		r.Quotas = setAt(r.Quotas, n, i, a.Quota, NoQuota)
		r.Names = setAt(r.Names, n, i, a.Name, "")
		r.NoPassword = setAt(r.NoPassword, n, i, a.Secret == "", false)
		r.Disabled = setAt(r.Disabled, n, i, a.Disabled, false)
		if text, clear := strings.CutPrefix(a.Secret, plainPrefix); clear && credential.Check(text) != nil {
			r.Verbatim = true
		}
	}
	return r
}

// setAt sets element i of a list of n values. The list stays nil while every value is unset.
func setAt[T comparable](list []T, n, i int, value, unset T) []T {
	if value == unset {
		return list
	}
	if list == nil {
		list = slices.Repeat([]T{unset}, n)
	}
	list[i] = value
	return list
}

func (s *sender) send(ctx context.Context) error {
	if len(s.batch) == 0 {
		return nil
	}
	res, err := s.call(ctx, request(s.batch))
	if hasUnknownField(err) {
		res, err = s.sendToOlderNode(ctx)
	}
	if err != nil {
		return err
	}
	s.total.Added += res.Added
	s.total.Updated += res.Updated
	s.total.Named += res.Named
	s.total.NamesSkipped += res.NamesSkipped
	s.total.Same += res.Same
	s.total.Failed += res.Failed
	s.total.NoPassword += res.NoPassword
	s.total.Disabled += res.Disabled
	s.total.StillEnabled = append(s.total.StillEnabled, res.StillEnabled...)
	s.total.Errors = append(s.total.Errors, res.Errors...)
	s.batch, s.cost = nil, 0
	return nil
}

// hasUnknownField reports whether a node rejected a request because it is too old to decode it. The
// text is that of encoding/json, and older nodes send nothing else to go by.
func hasUnknownField(err error) bool {
	return admin.Invalid(err) && strings.Contains(err.Error(), `unknown field "`)
}

// sendToOlderNode sends the part of the batch that an older node imports correctly. Such a node
// would create a disabled account enabled, so those lines are rejected.
func (s *sender) sendToOlderNode(ctx context.Context) (admin.ImportResult, error) {
	var supported []Account
	for _, a := range s.batch {
		if a.Secret != "" && !a.Disabled {
			supported = append(supported, a)
			continue
		}
		s.total.Failed++
		s.total.Errors = append(s.total.Errors, fmt.Sprintf("line %d: the node runs an older version of Covey, which cannot import "+
			"disabled accounts or accounts without a password; restart it with this version", a.Line))
	}
	if len(supported) == 0 {
		return admin.ImportResult{}, nil
	}
	r := request(supported)
	r.Verbatim = false // older nodes accept any password
	res, err := s.call(ctx, r)
	if hasUnknownField(err) && r.Names != nil {
		names := len(slices.DeleteFunc(r.Names, func(name string) bool { return name == "" }))
		r.Names = nil
		res, err = s.call(ctx, r)
		res.NamesSkipped = names
	}
	return res, err
}
