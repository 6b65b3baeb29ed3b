package console

import (
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

// A hostingSection is the part of a domain's page that has its state and plan.
type hostingSection struct {
	States      []optionField // buttons change them
	OptionsForm optionsForm   // the plan
}

// cutHosting moves the options that an operator imposes from a domain's form to a section of their own.
func cutHosting(f *optionsForm) hostingSection {
	h := hostingSection{OptionsForm: optionsForm{Action: f.Action, Button: "Save plan"}}
	for _, field := range f.Fields {
		switch {
		case !field.OperatorOnly:
		case field.Type.JSON == "boolean":
			h.States = append(h.States, field)
		default:
			h.OptionsForm.Fields = append(h.OptionsForm.Fields, field)
			h.OptionsForm.CanSave = field.Editable
		}
	}
	f.Fields = slices.DeleteFunc(f.Fields, func(field optionField) bool { return field.OperatorOnly })
	return h
}

func summarizeDomain(d admin.Domain) settings.DomainSummary { return settings.DomainSummary{Domain: d} }

// addOwnDomains fills in the overview of a role that does not see the nodes.
func (p *overviewPage) addOwnDomains(v *request) error {
	first, err := call(v, ops.DomainSearch, ops.DomainQuery{Limit: pageSize, HostedUsage: !v.wantsPart("health")})
	p.Domains = first.Domains
	p.MoreDomains = first.More
	p.Measured = slices.ContainsFunc(p.Domains, func(d admin.Domain) bool { return d.Usage != nil })
	return err
}

// addDomain adds a domain together with the options that were changed in its form.
func (v optionsHandler) addDomain(name string) error {
	texts := make(map[string]string)
	for _, o := range settings.DomainOptions().Rows {
		text := v.field(o.Name)
		if text == "" || text == o.Default {
			continue
		}
		if _, err := o.Type.Parse(text); err != nil {
			return invalid("The domain was not added. Check “" + o.Label + "”: " + err.Error() + ".")
		}
		texts[o.Name] = text
	}
	if len(texts) == 0 {
		_, err := call(v.request, ops.DomainAdd, admin.Name{Name: name})
		return err
	}
	_, err := call(v.request, ops.DomainAddWithOptions, admin.DomainRequest{Domain: name, Options: texts})
	return err
}
