package directory

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"
)

// domainTexts is the parsed form of the four texts that hold the settings of all domains below
// LevelDomainSettings, and in dumps from such a cluster.
//
// From that level the texts remain stored, but no longer follow the rows. They show what a late write of
// a whole text means to change, and carry the settings from the head of an old dump to its domains.
type domainTexts struct {
	twoFactor, colleagues, languages map[string]string
	limits                           map[string]domainLimits
}

func isDomainText(name string) bool {
	return name == twoFactorText || name == colleaguesText || name == languagesText || name == textDomainSendLimits
}

func parseDomainTexts(texts map[string]string) domainTexts {
	return domainTexts{
		twoFactor:  parseDomainItems(texts[twoFactorText]),
		colleagues: parseDomainItems(texts[colleaguesText]),
		languages:  parseDomainItems(texts[languagesText]),
		limits:     parseDomainLimits(texts[textDomainSendLimits]),
	}
}

// parseDomainItems parses a sequence of "<DOMAIN>" or "<DOMAIN TAG>", and returns each domain's tag.
func parseDomainItems(text string) map[string]string {
	tags := make(map[string]string)
	for item := range strings.SplitSeq(text, "<") {
		inside, _, closed := strings.Cut(item, ">")
		name, tag, _ := strings.Cut(inside, " ")
		if closed && len(tag) <= maxLanguageTag {
			tags[name] = tag
		}
	}
	return tags
}

// domainLimits applies only to the domain that was created at the given time, and not to a later one of
// the same name.
type domainLimits struct {
	SendLimits
	Created time.Time `json:"created"`
}

func parseDomainLimits(text string) map[string]domainLimits {
	var all map[string]domainLimits
	if text != "" {
		_ = json.Unmarshal([]byte(text), &all) // if it is unreadable, the cluster's limits apply
	}
	if all == nil {
		return make(map[string]domainLimits)
	}
	return all
}

// of returns the settings of the domain with the given name and creation time.
func (t domainTexts) of(name string, created time.Time) DomainSettings {
	d := DomainSettings{Language: t.languages[name]}
	_, d.TwoFactor = t.twoFactor[name]
	_, d.Colleagues = t.colleagues[name]
	if l, ok := t.limits[name]; ok && l.Created.Equal(created) {
		d.setLimits(l.SendLimits)
	}
	return d
}

// names returns the domains that the texts mention, unsorted and with duplicates.
func (t domainTexts) names() []string {
	names := slices.Collect(maps.Keys(t.limits))
	for _, items := range []map[string]string{t.twoFactor, t.colleagues, t.languages} {
		names = slices.AppendSeq(names, maps.Keys(items))
	}
	return names
}

// convert writes to the rows what differs between two versions of the texts. All other settings keep
// their values, which may be newer than either version.
func (st domainStore) convert(oldTexts, newTexts map[string]string) error {
	before := parseDomainTexts(oldTexts)
	after := parseDomainTexts(newTexts)
	names := append(before.names(), after.names()...)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		d, ok := st.s.domains[name]
		if !ok {
			continue
		}
		merged := d.settings.merge(before.of(name, d.created), after.of(name, d.created))
		if err := st.put(name, merged); err != nil {
			return err
		}
	}
	return nil
}

// merge returns d with the changes that lead from before to after.
func (d DomainSettings) merge(before, after DomainSettings) DomainSettings {
	mergeField(&d.TwoFactor, before.TwoFactor, after.TwoFactor)
	mergeField(&d.Colleagues, before.Colleagues, after.Colleagues)
	mergeField(&d.Language, before.Language, after.Language)
	l := d.limits()
	mergeField(&l.Hourly, before.limits().Hourly, after.limits().Hourly)
	mergeField(&l.Daily, before.limits().Daily, after.limits().Daily)
	mergeField(&l.Bounces, before.limits().Bounces, after.limits().Bounces)
	d.setLimits(l)
	return d
}

func mergeField[T comparable](field *T, before, after T) {
	if before != after {
		*field = after
	}
}

// loadDomains adds the domains of a dump, with the settings that the texts in its head have for them.
// The results are as in Command.apply.
func (st domainStore) loadDomains(list []DumpedDomain) (any, error) {
	var texts domainTexts
	if st.active() && len(list) > 0 {
		texts = parseDomainTexts(st.s.texts)
	}
	return loadEach(list, func(d DumpedDomain) (any, error) {
		if _, ok := st.s.domains[d.Name]; ok {
			return nil, nil
		}
		if rejection, err := st.s.loadDomain(d); rejection != nil || err != nil {
			return rejection, err
		}
		return nil, st.put(d.Name, texts.of(d.Name, d.Created))
	})
}

// omitConverted removes from the head of a dump what the rows have replaced, which may be out of date.
func (st domainStore) omitConverted(head *DumpHead) {
	if !st.active() {
		return
	}
	maps.DeleteFunc(head.Texts, func(name string, _ []byte) bool { return isDomainText(name) })
	if strings.Contains(st.s.texts[twoFactorText], allAdminsItem) {
		head.Texts[twoFactorText] = []byte(allAdminsItem)
	}
}
