package directory

import (
	"context"
	"errors"
	"maps"
	"strings"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/wire"
)

// Limits on named values in the cluster-wide configuration ("texts").
const (
	MaxText     = 64 << 10 // bytes per value
	maxTexts    = 100
	maxTextName = 64 // bytes
)

// Text returns a named value from the cluster-wide configuration, or "" if it is not set.
func (s *Service) Text(name string) string {
	s.state.viewMu.Lock()
	defer s.state.viewMu.Unlock()
	return s.state.texts[name]
}

// SetText sets a named value in the cluster-wide configuration. An empty value restores the
// default.
func (s *Service) SetText(ctx context.Context, name, value string) error {
	if name == "" || len(name) > maxTextName || len(value) > MaxText {
		return covey.Errorf(covey.Invalid, "invalid configuration text %.64q: %d bytes, limit %d", name, len(value), MaxText)
	}
	err := s.submit(ctx, SetText{Name: name, Value: value}.withCondition(ctx, s.Level()))
	if errors.Is(err, dryrun.ErrValid) && s.Text(name) == value {
		return dryrun.ErrUnchanged
	}
	return err
}

// SetText sets a named value in the cluster-wide configuration. An empty value restores the
// default.
type SetText struct {
	Name, Value string
}

func (SetText) format() commandFormat { return commandFormat{version5, typeSetText} }

func (c SetText) changes() dumpChange { return dumpChange{headOnly: !isDomainText(c.Name)} }

func (c SetText) encode(b []byte) []byte {
	return wire.AppendBytes(wire.AppendBytes(b, c.Name), c.Value)
}

func readSetText(r *wire.Reader) SetText {
	return SetText{Name: readText(r, maxTextName), Value: readText(r, MaxText)}
}

func (c SetText) apply(s *State) (any, error) {
	if strings.HasPrefix(c.Name, routePrefix) {
		return covey.Errorf(covey.Invalid, "the name %q is reserved for a route", c.Name), nil
	}
	if strings.HasPrefix(c.Name, rulePrefix) {
		return covey.Errorf(covey.Invalid, "the name %q is reserved for a mail rule", c.Name), nil
	}
	if strings.HasPrefix(c.Name, calendarPrefix) {
		return covey.Errorf(covey.Invalid, "the name %q is reserved for a calendar share", c.Name), nil
	}
	if strings.HasPrefix(c.Name, domainPrefix) || strings.HasPrefix(c.Name, optionsPrefix) {
		return covey.Errorf(covey.Invalid, "the name %q is reserved for the settings of a domain", c.Name), nil
	}
	if _, ok := s.texts[c.Name]; !ok && len(s.texts) >= maxTexts && c.Value != "" {
		return covey.Errorf(covey.Limit, "the limit of %d configuration texts has been reached", maxTexts), nil
	}
	next := maps.Clone(s.texts)
	next[c.Name] = c.Value
	if c.Value == "" {
		delete(next, c.Name)
	}
	if rows := (domainStore{s}); rows.active() && isDomainText(c.Name) {
		if err := rows.convert(s.texts, next); err != nil {
			return nil, err
		}
	}
	s.viewMu.Lock()
	s.texts = next
	s.viewMu.Unlock()
	s.changed |= SettingsChanged
	if c.Value == "" {
		return nil, s.db.exec("DELETE FROM text WHERE name = ?||''", c.Name)
	}
	return nil, s.db.exec("REPLACE INTO text VALUES (?, ?)", c.Name, c.Value)
}

func (db *database) loadTexts() (map[string]string, error) {
	texts := make(map[string]string)
	const query = "SELECT name, value FROM text WHERE name NOT GLOB '" + routePrefix + "*'" +
		" AND name NOT GLOB '" + calendarPrefix + "*' AND name NOT GLOB '" + domainPrefix + "*'" +
		" AND name NOT GLOB '" + optionsPrefix + "*' AND name NOT GLOB '" + rulePrefix + "*'"
	err := db.query(query, nil, func(q *sqlite.Stmt) error {
		texts[q.ColumnText(0)] = q.ColumnText(1)
		return nil
	})
	return texts, err
}

func (s *State) checkTexts(report func(format string, args ...any)) error {
	disk, err := s.db.loadTexts()
	if !maps.Equal(disk, s.texts) {
		report("configuration texts differ between memory and disk")
	}
	return err
}
