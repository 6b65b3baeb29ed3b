package setup

import (
	"bytes"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
)

// planNewDomain adds a domain together with its options, so that a pending one is never active. The steps
// of planDomainOptions then change nothing, but list each option. During an upgrade, they set them.
func (p *plan) planNewDomain(line int, name string, want []setupfile.Option) {
	change := setupfile.Change{Line: line, Action: setupfile.Create, Kind: setupfile.KindDomain, Name: name}
	if len(want) == 0 || !feature.Plans.On(p.Directory.Level()) {
		addStep(p, change, ops.DomainAdd, admin.Name{Name: name})
		return
	}
	texts := make(map[string]string)
	for _, w := range want {
		texts[w.Name] = w.Text
	}
	addStep(p, change, ops.DomainAddWithOptions, admin.DomainRequest{Domain: name, Options: texts})
}

func (p *plan) planDomainOptions(name string, want []setupfile.Option) {
	current := directory.Options{Directory: p.Directory}.Domain(name)
	p.planOptions(settings.DomainOptions(), current, want, func(line int, detail string, texts map[string]string) {
		change := setupfile.Change{Line: line, Action: setupfile.Set, Kind: setupfile.KindDomain, Name: name, Detail: detail}
		addStep(p, change, ops.DomainSet, admin.DomainRequest{Domain: name, Options: texts})
	})
}

func (p *plan) planNamedOptions(a *account) {
	p.planOptions(settings.AccountOptions(), a.current.Options(), a.Options, func(line int, detail string, texts map[string]string) {
		addStep(p, a.change(setupfile.Set, line, detail), ops.UserSet, admin.UserRequest{Address: a.addr.String(), Options: texts})
	})
}

// planOptions calls add for each wanted option that differs from the current one.
func (p *plan) planOptions(table settings.Table, current option.Set, want []setupfile.Option, add func(line int, detail string, texts map[string]string)) {
	described := table.Describe(current, nil)
	for _, w := range want {
		texts := map[string]string{w.Name: w.Text}
		if _, err := table.Changes(p.Directory.Level(), texts); err != nil {
			p.problems.Add(w.Line, "%v", err)
			continue
		}
		o, to, _ := table.Parse(w.Name, w.Text) // Changes has accepted it
		if from := table.Own(o, described); !bytes.Equal(from, to) {
			add(w.Line, difference(w.Name, o.Type.Format(from), o.Type.Format(to)), texts)
		}
	}
}
