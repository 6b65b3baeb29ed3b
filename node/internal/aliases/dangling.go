package aliases

import (
	"context"
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// maxDangling is the number of references that the operation admin.DanglingList returns.
const maxDangling = 100

// Dangling lists the alias targets and forwarding addresses that receive no mail, the lists that
// are too large, and the addresses that look like patterns.
func (s *Service) Dangling(ctx context.Context, _ admin.Empty) (admin.Dangling, error) {
	var list admin.Dangling
	err := s.cfg.Directory.EachDangling(ctx, func(d directory.Dangling) {
		if len(list.References) == maxDangling {
			list.More++
			return
		}
		r := admin.DanglingReference{Target: naming.Alias(d.Target.Address), Reassigned: d.Target.Reassigned}
		if !d.Alias.IsZero() {
			r.Alias = naming.Alias(d.Alias)
		}
		if !d.Forwarder.IsZero() {
			r.Forwarder = d.Forwarder.String()
		}
		if d.Target.Removed {
			r.RemovedID = uint64(d.Target.Account)
		}
		list.References = append(list.References, r)
	})
	if err == nil {
		list.LargeLists, err = s.largeLists(ctx)
	}
	if err == nil {
		list.Patterns, list.MorePatterns, err = s.patterns(ctx)
	}
	list.NoPostmaster = directory.NodePostmaster{Directory: s.cfg.Directory}.Needed()
	return list, err
}

// missingTargets returns the addresses of the targets that receive no mail. It leaves out an address
// that another target has.
func missingTargets(targets []directory.Target) (missing []string) {
	skip := make(map[string]bool)
	for _, t := range targets {
		if !t.Missing {
			skip[naming.Alias(t.Address)] = true
		}
	}
	for _, t := range targets {
		if name := naming.Alias(t.Address); !skip[name] {
			missing = append(missing, name)
			skip[name] = true
		}
	}
	return missing
}

// removedTargets returns the addresses of the targets that stand for an account that can be recovered.
func removedTargets(targets []directory.Target) (removed []string) {
	for _, t := range targets {
		if t.Removed {
			removed = append(removed, naming.Alias(t.Address))
		}
	}
	slices.Sort(removed)
	return slices.Compact(removed)
}

// editableTargets returns the addresses to show in a list that may be changed and saved again.
func editableTargets(targets []directory.Target) []string {
	names := []string{}
	for _, addr := range directory.Editable(targets) {
		names = append(names, naming.Alias(addr))
	}
	return names
}
