package setup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/node/admin"
)

// planSettings comes first, because the default quota and the password policy apply to new accounts.
func (p *plan) planSettings(ctx context.Context, list []setupfile.Setting) error {
	current, err := p.Settings.Current()
	if err != nil {
		return err
	}
	values := settings.ValuesOf(current)
	table := settings.Cluster()
	for _, want := range list {
		i := slices.IndexFunc(table, func(s settings.Setting) bool { return s.Name == want.Name })
		if i < 0 {
			p.problems.Add(want.Line, "the running node is too old for the setting %s; restart it with this version of Covey", want.Name)
			continue
		}
		setting := table[i]
		if p.past.settingChangedByHand(setting.Field()) {
			p.skip(want.Line, "the setting %s was changed by hand, and is left as it is", want.Name)
			continue
		}
		request, err := settings.Decode[admin.Settings](settings.Values{setting.Field(): want.Value})
		differs := false
		if err == nil {
			differs, err = p.Settings.WouldChange(ctx, request)
		}
		if err != nil {
			p.problems.Add(want.Line, "%s: %v", want.Name, err)
		}
		if !differs {
			continue
		}
		from := cmp.Or(setting.Type.Format(values[setting.Field()]), `""`)
		to := cmp.Or(setting.Type.Format(want.Value), `""`)
		change := setupfile.Change{Line: want.Line, Action: setupfile.Set, Kind: setupfile.KindSetting, Name: want.Name, Detail: fmt.Sprintf("%s -> %s", from, to)}
		addStep(p, change, ops.ClusterSet, request)
		values[setting.Field()] = want.Value
	}
	p.settings, err = settings.Decode[admin.Settings](values)
	return err
}
