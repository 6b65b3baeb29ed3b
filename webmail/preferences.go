package webmail

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for users who live elsewhere than the server: its image has no files
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/storage"
)

// Limits of preferences.
const (
	maxSenderName  = 200  // characters of a name
	maxSignature   = 4000 // characters
	maxUndoSeconds = 60   // seconds
)

// preferences are what the user of an account has chosen. They are one record, in JSON: a field
// that is not there has the value that it has in usual. To add one is no new version.
type preferences struct {
	Version int `json:"version"`

	Name          string `json:"name"`          // that others see beside the address; empty: that of the profile
	Signature     string `json:"signature"`     // below new letters, without the line "-- "; plain text with line feeds
	Language      string `json:"language"`      // of dates, one of languages
	Zone          string `json:"zone"`          // of times, by its name in the IANA database; empty: where the browser is
	Conversations bool   `json:"conversations"` // messages that belong together are one line of a list
	Dark          bool   `json:"dark"`          // HTML mail has dark paper where pages are dark
	Undo          int    `json:"undo"`          // seconds in which a letter can be taken back; 0: it cannot
}

const preferencesVersion = 1

// defaultPreferences returns the preferences of somebody who has chosen nothing. Undo is -1 there: see complete.
func defaultPreferences() preferences {
	return preferences{Version: preferencesVersion, Conversations: true, Undo: -1}
}

// decodePreferences reads the value of the record; nil stands for none.
func decodePreferences(b []byte) (preferences, error) {
	p := defaultPreferences()
	if b == nil {
		return p, nil
	}
	if err := json.Unmarshal(b, &p); err != nil {
		return defaultPreferences(), covey.Errorf(covey.Corrupt, "preferences: %w", err)
	}
	if p.Version != preferencesVersion {
		return defaultPreferences(), covey.Errorf(covey.Unavailable, "preferences of version %d, this program knows %d", p.Version, preferencesVersion)
	}
	return p, nil
}

// complete fills in what the server's configuration has for those who have not chosen it.
func (p *preferences) complete(undo time.Duration) {
	if p.Undo < 0 {
		p.Undo = int(min(undo/time.Second, maxUndoSeconds))
	}
}

// encode returns the value of the record. Fields of was that only a later program knows stay.
func (p *preferences) encode(was []byte) ([]byte, error) {
	all := make(map[string]json.RawMessage)
	if was != nil {
		if err := json.Unmarshal(was, &all); err != nil {
			return nil, err
		}
	}
	var b bytes.Buffer
	err := compactJSON(&b).Encode(p) // the longest signature has to fit into a record
	if err == nil {
		err = json.Unmarshal(b.Bytes(), &all)
	}
	if err != nil {
		return nil, err
	}
	b.Reset()
	err = compactJSON(&b).Encode(all)
	return bytes.TrimSpace(b.Bytes()), err
}

// sanitize makes what somebody has typed fit. An error is a problem to show.
func (p *preferences) sanitize() error {
	p.Name, p.Zone = textclean.LineChars(p.Name, maxSenderName), resolveZone(p.Zone)
	p.Signature = strings.TrimRight(textclean.Lines(p.Signature), "\n ")
	if utf8.RuneCountInString(p.Signature) > maxSignature {
		return userError{Status: 413, Text: fmt.Sprintf("A signature has at most %d characters.", maxSignature)}
	}
	if p.Undo < 0 || p.Undo > maxUndoSeconds {
		return userError{Status: 400, Text: fmt.Sprintf("A letter can be taken back for at most %d seconds.", maxUndoSeconds)}
	}
	if _, err := p.location(); err != nil {
		return userError{Status: 400, Text: "There is no time zone " + textclean.Line(p.Zone, 50) + ". They are called like Europe/Berlin."}
	}
	if !slices.ContainsFunc(languages(), func(l languageName) bool { return l.Tag == p.Language }) {
		return userError{Status: 400, Text: "That language cannot be chosen."}
	}
	return nil
}

// resolveZone returns the name in the IANA database of a time zone that somebody has typed, such as berlin or new york for
// Europe/Berlin and America/New_York. Without one, it is what was typed.
func resolveZone(typed string) string {
	typed = strings.TrimSpace(typed)
	begins := true
	name := strings.Map(func(r rune) rune {
		was := begins
		if begins = r == ' ' || r == '_' || r == '/' || r == '-'; r == ' ' {
			return '_'
		}
		if was {
			return unicode.ToUpper(r)
		}
		return unicode.ToLower(r)
	}, typed)
	tries := []string{typed, name, strings.ToUpper(typed)}
	for _, area := range []string{"Europe", "America", "Asia", "Africa", "Australia", "Pacific", "Atlantic", "Indian"} {
		tries = append(tries, area+"/"+name)
	}
	for _, try := range tries {
		if _, err := (&preferences{Zone: try}).location(); err == nil {
			return try
		}
	}
	return typed
}

// location returns the time zone that was chosen, nil if none was.
func (p *preferences) location() (*time.Location, error) {
	if p.Zone == "" {
		return nil, nil
	}
	if len(p.Zone) > 64 || p.Zone == "Local" {
		return nil, covey.Errorf(covey.Invalid, "no time zone")
	}
	return time.LoadLocation(p.Zone)
}

// preferencesKey is what the one record of its kind is called.
const preferencesKey = "all"

// preferences returns what the user has chosen. It costs a look into the replica that is here. If
// the record cannot be read, that is logged, and all is as usual.
func (v *request) preferences() preferences {
	if v.prefs != nil {
		return *v.prefs
	}
	r, err := v.mail.RecordHere(storage.PreferencesRecord, preferencesKey)
	p, derr := decodePreferences(r.Value)
	p.complete(v.s.cfg.Undo)
	if errors.Is(err, covey.NotFound) {
		err = nil
	}
	if err = errors.Join(err, derr); err != nil {
		v.s.log.Warn("preferences could not be read", "account", v.account.Address.String(), "err", err)
	}
	v.prefs = &p
	return p
}

// updatePreferences changes the preferences of the account. change gets them as they are, and is called again
// if another request was faster.
func (v *request) updatePreferences(change func(*preferences)) error {
	if err := v.upgraded(); err != nil {
		return err
	}
	for tries := 1; ; tries++ {
		r, err := v.mail.Record(v.r.Context(), storage.PreferencesRecord, preferencesKey)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
		p, err := decodePreferences(r.Value)
		if err != nil {
			return err
		}
		p.complete(v.s.cfg.Undo)
		change(&p)
		if err := p.sanitize(); err != nil {
			return err
		}
		b, err := p.encode(r.Value)
		if err != nil {
			return err
		}
		err = v.mail.ChangeRecords(v.r.Context(), storage.RecordChange{
			Kind: storage.PreferencesRecord, Key: preferencesKey, Value: b, Conditional: true, Version: r.Version,
		})
		if err == nil {
			v.prefs = &p
		}
		if !errors.Is(err, covey.Conflict) || tries == 3 {
			return err
		}
	}
}

// upgraded returns a problem to show while some nodes cannot store what one can choose.
func (v *request) upgraded() error { return v.upgradedTo(directory.LevelSettings) }

func (v *request) upgradedTo(level uint32) error {
	if v.s.cfg.Directory.Level() < level {
		return userError{Status: 503, Text: "That can be set once all servers have the new program. Try again tomorrow."}
	}
	return nil
}
