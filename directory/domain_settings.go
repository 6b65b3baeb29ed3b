package directory

import (
	"bytes"
	"strings"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// domainPrefix starts the name of the row in the text table that holds a domain's settings; see routePrefix.
const domainPrefix = "domain-settings:"

// DomainSettings are the settings of one domain. The zero value holds the defaults. Backups store the
// JSON encoding.
type DomainSettings struct {
	TwoFactor     bool       `json:"two_factor,omitempty"`
	Colleagues    bool       `json:"colleagues,omitempty"`
	Language      string     `json:"language,omitempty"`
	HasSendLimits bool       `json:"has_send_limits,omitempty"` // otherwise the cluster's limits apply
	SendLimits    SendLimits `json:"send_limits,omitzero"`
}

func (d DomainSettings) limits() SendLimits {
	if !d.HasSendLimits {
		return inheritAll()
	}
	return d.SendLimits
}

func (d *DomainSettings) setLimits(l SendLimits) {
	d.HasSendLimits = l != inheritAll()
	d.SendLimits = SendLimits{}
	if d.HasSendLimits {
		d.SendLimits = l
	}
}

// appendDomainSettings encodes settings for a command or a row.
func appendDomainSettings(b []byte, d DomainSettings) []byte {
	b = wire.AppendBool(b, d.TwoFactor)
	b = wire.AppendBool(b, d.Colleagues)
	b = wire.AppendBytes(b, d.Language)
	return appendSendLimits(b, d.limits())
}

func readDomainSettings(r *wire.Reader) DomainSettings {
	d := DomainSettings{TwoFactor: r.Bool(), Colleagues: r.Bool(), Language: readText(r, maxLanguageTag)}
	d.setLimits(readSendLimits(r))
	return d
}

// A domainStore keeps the settings of domains the same in memory and in their rows. A domain with the
// default settings has no row. The caller must hold State.mu, unless a method says otherwise.
type domainStore struct{ s *State }

// active reports whether the rows hold the settings. Until then, the domainTexts do.
func (st domainStore) active() bool { return feature.DomainSettings.On(st.s.meta.level) }

// lookup returns a domain's settings, which are valid if the store is active. It does not need State.mu.
func (st domainStore) lookup(name string) (_ DomainSettings, active bool) {
	st.s.viewMu.Lock()
	defer st.s.viewMu.Unlock()
	return st.s.domains[name].settings, st.active()
}

// update changes the settings of a domain, which must exist.
func (st domainStore) update(name string, change func(*DomainSettings)) error {
	d := st.s.domains[name]
	old := d.settings
	change(&d.settings)
	if d.settings == old {
		return nil
	}
	st.s.publishDomain(name, d)
	st.s.changed |= SettingsChanged
	if d.settings == (DomainSettings{}) {
		return st.s.db.exec("DELETE FROM text WHERE name = ?||''", domainPrefix+name)
	}
	return st.s.db.exec("REPLACE INTO text VALUES (?, ?)", domainPrefix+name, appendDomainSettings(nil, d.settings))
}

func (st domainStore) put(name string, settings DomainSettings) error {
	return st.update(name, func(d *DomainSettings) { *d = settings })
}

// removeDomain forgets the settings of a domain that is about to be removed.
func (st domainStore) removeDomain(name string) error {
	if len(st.s.domains[name].options) > 0 { // readers keep the options until the domain is gone, or a pending one would look active
		st.s.changed |= SettingsChanged
		if err := st.s.db.exec("DELETE FROM text WHERE name = ?||''", optionsPrefix+name); err != nil {
			return err
		}
	}
	if st.active() {
		return st.put(name, DomainSettings{})
	}
	// Older replicas keep a setting that they do not know, which can come from a backup.
	resets := []Command{RequireTwoFactor{Domain: name}}
	if feature.Collections.On(st.s.meta.level) {
		resets = append(resets, SetColleagues{Domain: name})
	}
	if feature.DomainLanguage.On(st.s.meta.level) {
		resets = append(resets, setLanguage{Domain: name})
	}
	for _, c := range resets {
		if _, err := c.apply(st.s); err != nil {
			return err
		}
	}
	return nil
}

func (st domainStore) check(report func(format string, args ...any)) error {
	disk, err := st.s.db.loadDomains()
	if err != nil {
		return err
	}
	for name, d := range disk {
		if d.settings != st.s.domains[name].settings {
			report("the settings of domain %s differ between memory and disk", name)
		}
		if !bytes.Equal(d.options.Encode(), st.s.domains[name].options.Encode()) {
			report("the options of domain %s differ between memory and disk", name)
		}
	}
	return nil
}

// loadSettings adds the stored settings to domains.
func (db *database) loadSettings(domains map[string]domain) error {
	return db.query("SELECT name, value FROM text WHERE name GLOB '"+domainPrefix+"*'", nil, func(q *sqlite.Stmt) error {
		name := strings.TrimPrefix(q.ColumnText(0), domainPrefix)
		d, ok := domains[name]
		if !ok {
			return covey.Errorf(covey.Corrupt, "settings of unknown domain %.255q", name)
		}
		r := wire.NewReader(columnBytes(q, 1))
		d.settings = readDomainSettings(r)
		domains[name] = d
		return r.End()
	})
}

// loadDomainSettings sets the settings of domains from a dump. It uses only their Name and Settings.
type loadDomainSettings struct{ Domains []DumpedDomain }

// settingsPages returns the commands that load the settings of domains.
func settingsPages(domains []DumpedDomain) (list []Command) {
	var configured []DumpedDomain
	for _, d := range domains {
		if d.Settings != (DomainSettings{}) {
			configured = append(configured, d)
		}
	}
	for _, part := range splitList(configured, appendNamedSettings) {
		list = append(list, loadDomainSettings{part})
	}
	return list
}

func (loadDomainSettings) format() commandFormat {
	return commandFormat{version20, typeLoadDomainSettings}
}

func (loadDomainSettings) changes() dumpChange { return dumpChange{} }

func (c loadDomainSettings) encode(b []byte) []byte {
	return wire.AppendList(b, c.Domains, appendNamedSettings)
}

func appendNamedSettings(b []byte, d DumpedDomain) []byte {
	return appendDomainSettings(wire.AppendBytes(b, d.Name), d.Settings)
}

func readLoadDomainSettings(r *wire.Reader) loadDomainSettings {
	return loadDomainSettings{readList(r, 7, maxLoadEntries, func(r *wire.Reader) DumpedDomain {
		return DumpedDomain{Name: readText(r, covey.MaxDomain), Settings: readDomainSettings(r)}
	})}
}

func (c loadDomainSettings) apply(s *State) (any, error) {
	return loadEach(c.Domains, func(d DumpedDomain) (any, error) {
		if _, ok := s.domains[d.Name]; !ok {
			return errNoSuchDomain(d.Name), nil
		}
		return nil, domainStore{s}.put(d.Name, d.Settings)
	})
}
