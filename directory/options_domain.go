package directory

import (
	"bytes"
	"slices"
	"strings"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/wire"
)

// optionsPrefix starts the name of the row in the text table that holds a domain's options; see
// routePrefix. A domain without options has no row.
const optionsPrefix = "domain-options:"

// setDomainOptions changes the options of domains as option.Set.With does. It uses only their Name and Options.
type setDomainOptions struct{ Domains []DumpedDomain }

// optionsPages returns the commands that load the options of dumped domains.
func optionsPages(domains []DumpedDomain) (list []Command) {
	configured := slices.DeleteFunc(slices.Clone(domains), func(d DumpedDomain) bool { return len(d.Options) == 0 })
	for _, part := range splitList(configured, appendNamedOptions) {
		list = append(list, setDomainOptions{part})
	}
	return list
}

func (setDomainOptions) format() commandFormat { return commandFormat{version22, typeSetDomainOptions} }

func (setDomainOptions) changes() dumpChange { return dumpChange{} }

func (c setDomainOptions) encode(b []byte) []byte {
	return wire.AppendList(b, c.Domains, appendNamedOptions)
}

func appendNamedOptions(b []byte, d DumpedDomain) []byte {
	return wire.AppendBytes(wire.AppendBytes(b, d.Name), d.Options.Encode())
}

func readSetDomainOptions(r *wire.Reader) setDomainOptions {
	return setDomainOptions{readList(r, 2, maxLoadEntries, func(r *wire.Reader) DumpedDomain {
		name := readText(r, covey.MaxDomain)
		options, err := option.Decode(r.Bytes())
		if err != nil {
			r.Fail("invalid options")
		}
		return DumpedDomain{Name: name, Options: options}
	})}
}

func (c setDomainOptions) apply(s *State) (any, error) {
	return loadEach(c.Domains, func(change DumpedDomain) (any, error) {
		if _, ok := s.domains[change.Name]; !ok {
			return errNoSuchDomain(change.Name), nil
		}
		return domainStore{s}.changeOptions(change.Name, change.Options)
	})
}

// putOptions replaces the options of a domain, which must exist.
func (st domainStore) putOptions(name string, options option.Set) error {
	d := st.s.domains[name]
	if bytes.Equal(options.Encode(), d.options.Encode()) {
		return nil
	}
	d.options = options
	st.s.publishDomain(name, d)
	st.s.changed |= SettingsChanged
	if len(options) == 0 {
		return st.s.db.exec("DELETE FROM text WHERE name = ?||''", optionsPrefix+name)
	}
	return st.s.db.exec("REPLACE INTO text VALUES (?, ?)", optionsPrefix+name, options.Encode())
}

// loadOptions adds the stored options to domains.
func (db *database) loadOptions(domains map[string]domain) error {
	return db.query("SELECT name, value FROM text WHERE name GLOB '"+optionsPrefix+"*'", nil, func(q *sqlite.Stmt) (err error) {
		name := strings.TrimPrefix(q.ColumnText(0), optionsPrefix)
		d, ok := domains[name]
		if !ok {
			return covey.Errorf(covey.Corrupt, "options of unknown domain %.255q", name)
		}
		d.options, err = option.Decode(columnBytes(q, 1))
		domains[name] = d
		return err
	})
}
