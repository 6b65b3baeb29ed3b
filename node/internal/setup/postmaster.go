package setup

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
)

const postmasterSetting = "postmaster"

// cutPostmaster separates the postmaster from the other settings if it cannot be set yet, because the file
// may create its address.
func (p *plan) cutPostmaster(ctx context.Context, list []setupfile.Setting) (others []setupfile.Setting, later setupfile.Field[string]) {
	i := slices.IndexFunc(list, func(s setupfile.Setting) bool { return s.Name == postmasterSetting })
	if i < 0 || !feature.NodePostmaster.On(p.Directory.Level()) || p.past.settingChangedByHand(postmasterSetting) {
		return list, later
	}
	var address string
	if err := json.Unmarshal(list[i].Value, &address); err != nil {
		return list, later
	}
	if _, err := p.Settings.WouldChange(ctx, admin.Settings{Postmaster: &address}); err == nil {
		return list, later
	}
	return slices.Delete(slices.Clone(list), i, i+1), setupfile.Field[string]{Value: address, Line: list[i].Line}
}

// planPostmaster plans the setting that cutPostmaster has separated, if any.
func (p *plan) planPostmaster(ctx context.Context, want setupfile.Field[string]) {
	if !want.IsSet() {
		return
	}
	request := admin.Settings{Postmaster: &want.Value}
	to := p.canonical(want.Value)
	created := p.declared[to] != 0 || to.Local == "postmaster" && p.newDomains[to.Domain]
	if _, err := p.Settings.WouldChange(ctx, request); err != nil && !created {
		p.problems.Add(want.Line, "%s: %v", postmasterSetting, err)
		return
	}
	change := setupfile.Change{Line: want.Line, Action: setupfile.Set, Kind: setupfile.KindSetting, Name: postmasterSetting, Detail: "to " + want.Value}
	addStep(p, change, ops.ClusterSet, request)
}
