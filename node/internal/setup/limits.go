package setup

import (
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/admin/setupfile"
)

// forecastLimits prepares p.limits with the domains' plans as the file leaves them. A file that exceeds
// one is then rejected as a whole, also in a dry run, instead of failing halfway.
func (p *plan) forecastLimits(domains []setupfile.Domain) {
	p.limits = directory.Hosting{Directory: p.Directory}.Forecast()
	for _, d := range domains {
		name := p.Directory.DomainName(d.Name.Value)
		texts := make(map[string]string)
		for _, o := range d.Options {
			texts[o.Name] = o.Text
		}
		stored, err := settings.DomainOptions().Changes(p.Directory.Level(), texts)
		if err == nil && !p.past.changedByHand(name) { // planDomains reports the other cases
			p.limits.ChangeDomain(name, stored)
		}
	}
}

// report records an error, if any, as a problem on a line.
func (p *plan) report(line int, err error) {
	if err != nil {
		p.problems.Add(line, "%v", err)
	}
}
