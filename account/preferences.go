package account

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // the container image has no zoneinfo files
	"unicode"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/storage"
)

// Limits on preferences.
const (
	MaxUndoSeconds = 60   // longest undo-send period
	maxSignature   = 4000 // characters
)

// Preferences are a user's settings. They are stored as one JSON record. A missing field has its
// default value, so adding a field does not require a new version.
type Preferences struct {
	Version       int    `json:"version"`
	Name          string `json:"name"`          // display name in outgoing mail; if empty, the profile name is used
	Signature     string `json:"signature"`     // the default (see Signatures); plain text with LF line endings, without the "-- " separator
	Language      string `json:"language"`      // for formatting dates; a tag from Languages
	Zone          string `json:"zone"`          // IANA time zone name; if empty, the client's zone is used
	Conversations bool   `json:"conversations"` // group messages into conversations
	Pane          bool   `json:"pane"`          // show messages next to the list on wide screens
	Dark          bool   `json:"dark"`          // give HTML mail a dark background in dark mode
	Plain         bool   `json:"plain"`         // start new messages in the plain text editor
	Undo          int    `json:"undo"`          // undo-send period in seconds; 0 turns it off

	// Translation is the language of pages and notices. If it is empty, they follow the browser and the domain.
	Translation string `json:"translation"`
}

const (
	preferencesVersion = 1
	preferencesKey     = "all" // key of the storage.PreferencesRecord
)

// defaultPreferences returns the defaults. Undo is -1 until setDefaultUndo is called.
func defaultPreferences() Preferences {
	return Preferences{Version: preferencesVersion, Conversations: true, Undo: -1}
}

// decodePreferences decodes a record. If b is nil or cannot be decoded, it returns the defaults.
func decodePreferences(b []byte) (Preferences, error) {
	p := defaultPreferences()
	if b == nil {
		return p, nil
	}
	if err := json.Unmarshal(b, &p); err != nil {
		return defaultPreferences(), covey.Errorf(covey.Corrupt, "preferences: %w", err)
	}
	if p.Version != preferencesVersion {
		return defaultPreferences(), covey.Errorf(covey.Unavailable, "preferences have version %d, but only version %d is supported", p.Version, preferencesVersion)
	}
	return p, nil
}

// setDefaultUndo applies the server's undo-send period if the user has not chosen one.
func (p *Preferences) setDefaultUndo(undo time.Duration) {
	if p.Undo < 0 {
		p.Undo = int(min(undo/time.Second, MaxUndoSeconds))
	}
}

// encode returns the new record. It preserves any unknown fields of the old record, which a newer
// version of Covey may have set.
func (p *Preferences) encode(old []byte) ([]byte, error) {
	fields := make(map[string]json.RawMessage)
	if old != nil {
		if err := json.Unmarshal(old, &fields); err != nil {
			return nil, err
		}
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false) // with escapes, the longest signature would not fit in a record
	err := enc.Encode(p)
	if err == nil {
		err = json.Unmarshal(b.Bytes(), &fields)
	}
	if err != nil {
		return nil, err
	}
	b.Reset()
	err = enc.Encode(fields)
	return bytes.TrimSpace(b.Bytes()), err
}

// sanitize normalizes and validates user input.
func (p *Preferences) sanitize() error {
	p.Name, p.Zone = textclean.LineChars(p.Name, addrlist.MaxName), resolveZone(p.Zone)
	var err error
	if p.Signature, err = cleanSignature(p.Signature); err != nil {
		return err
	}
	if p.Undo < 0 || p.Undo > MaxUndoSeconds {
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("The undo send period can be at most %d seconds.", MaxUndoSeconds))
	}
	if _, err := p.Location(); err != nil {
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("Unknown time zone %s. Enter a name such as Europe/Berlin.", textclean.Line(p.Zone, 50)))
	}
	if !slices.ContainsFunc(Languages(), func(l Language) bool { return l.Tag == p.Language }) {
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("That language is not supported."))
	}
	return nil
}

// resolveZone returns the IANA name for user input such as "berlin" or "new york". If no zone
// matches, it returns the input.
func resolveZone(input string) string {
	input = strings.TrimSpace(input)
	wordStart := true
	name := strings.Map(func(r rune) rune {
		upper := wordStart
		if wordStart = r == ' ' || r == '_' || r == '/' || r == '-'; r == ' ' {
			return '_'
		}
		if upper {
			return unicode.ToUpper(r)
		}
		return unicode.ToLower(r)
	}, input)
	candidates := []string{input, name, strings.ToUpper(input)}
	for _, area := range []string{"Europe", "America", "Asia", "Africa", "Australia", "Pacific", "Atlantic", "Indian"} {
		candidates = append(candidates, area+"/"+name)
	}
	for _, zone := range candidates {
		if _, err := (Preferences{Zone: zone}).Location(); err == nil {
			return zone
		}
	}
	return input
}

// Location returns the user's time zone, or nil if the user has not chosen one.
func (p Preferences) Location() (*time.Location, error) {
	if p.Zone == "" {
		return nil, nil
	}
	if len(p.Zone) > 64 || p.Zone == "Local" {
		return nil, covey.Errorf(covey.Invalid, "invalid time zone")
	}
	return time.LoadLocation(p.Zone)
}

// Preferences returns the user's preferences from the local replica. If the record cannot be read,
// it logs the error and returns the defaults.
func (u *User) Preferences() Preferences {
	if u.prefs != nil {
		return *u.prefs
	}
	r, err := u.mail.RecordHere(storage.PreferencesRecord, preferencesKey)
	p, decodeErr := decodePreferences(r.Value)
	p.setDefaultUndo(u.cfg.Undo)
	if errors.Is(err, covey.NotFound) {
		err = nil
	}
	if err = errors.Join(err, decodeErr); err != nil {
		u.warn("cannot read preferences", err)
	}
	u.prefs = &p
	return p
}

// UpdatePreferences passes the current preferences to the change function, then validates and
// stores the result. If another request updates them first, it calls the function again.
func (u *User) UpdatePreferences(ctx context.Context, change func(*Preferences)) error {
	if err := feature.Preferences.Require(u.cfg.Directory.Level()); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		r, err := u.mail.Record(ctx, storage.PreferencesRecord, preferencesKey)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
		p, err := decodePreferences(r.Value)
		if err != nil {
			return err
		}
		p.setDefaultUndo(u.cfg.Undo)
		stored := p.Translation // a later version may have more languages
		hadUK := p.Language == "en-GB"
		change(&p)
		if err := feature.BritishDates.Require(u.cfg.Directory.Level()); err != nil && p.Language == "en-GB" && !hadUK {
			return err // an earlier version would reject every later change
		}
		if _, ok := i18n.Find(p.Translation); !ok && p.Translation != "" && p.Translation != stored {
			return covey.Errorf(covey.Invalid, "%w", covey.Bound("That language is not supported."))
		}
		if err := p.sanitize(); err != nil {
			return err
		}
		b, err := p.encode(r.Value)
		if err != nil {
			return err
		}
		err = u.mail.ChangeRecords(ctx, storage.RecordChange{
			Kind: storage.PreferencesRecord, Key: preferencesKey, Value: b, Conditional: true, Version: r.Version,
		})
		if err == nil {
			u.prefs = &p
		}
		if !errors.Is(err, covey.Conflict) || attempt == maxAttempts {
			return err
		}
	}
}

// A Language is a BCP 47 tag and the native name of that language.
type Language struct{ Tag, Name string }

// Languages returns the languages that a user can choose for dates and times. The empty tag follows the
// language of the page.
func Languages() []Language {
	return []Language{
		{"", "English"}, {"en-GB", "English (UK)"}, {"en-US", "English (US)"},
		{"cs", "Čeština"}, {"da", "Dansk"}, {"de", "Deutsch"}, {"de-CH", "Deutsch (Schweiz)"}, {"et", "Eesti"},
		{"el", "Ελληνικά"}, {"es", "Español"}, {"fr", "Français"}, {"ga", "Gaeilge"}, {"hr", "Hrvatski"}, {"is", "Íslenska"}, {"it", "Italiano"},
		{"lv", "Latviešu"}, {"lt", "Lietuvių"}, {"hu", "Magyar"}, {"nl", "Nederlands"}, {"nb", "Norsk"}, {"pl", "Polski"}, {"pt", "Português"},
		{"pt-BR", "Português (Brasil)"}, {"ro", "Română"}, {"sk", "Slovenčina"}, {"sl", "Slovenščina"}, {"fi", "Suomi"}, {"sv", "Svenska"}, {"tr", "Türkçe"},
		{"bg", "Български"}, {"ru", "Русский"}, {"sr", "Српски"}, {"uk", "Українська"}, {"he", "עברית"}, {"ar", "العربية"}, {"fa", "فارسی"},
		{"hi", "हिन्दी"}, {"th", "ไทย"}, {"ko", "한국어"}, {"zh", "中文"}, {"ja", "日本語"},
	}
}
