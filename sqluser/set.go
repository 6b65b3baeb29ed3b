package sqluser

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// Text returns the setting, with Hidden for the database's password; empty if there is none.
func (s *Service) Text() string {
	text, _, _, _ := unstore(s.dir.Text(Name), nil)
	return text
}

// Set replaces the setting, an empty one by none: the accounts stay as they are then, and
// are asked for no more. It is checked first, but whether the database answers: see Try.
func (s *Service) Set(ctx context.Context, text string) error {
	if text == "" {
		return s.dir.SetText(ctx, Name, "")
	}
	if s.dir.Level() < directory.LevelOutside {
		return covey.Errorf(covey.Unavailable, "some nodes have an older program: install this one there first")
	}
	_, shown, password, err := s.read(text)
	if err != nil {
		return err
	}
	stored, err := store(shown, password, s.cfg.Secrets())
	if err != nil {
		return err
	}
	return s.dir.SetText(ctx, Name, stored)
}

// read checks a setting that somebody gives. Hidden stands for the password that is set.
func (s *Service) read(text string) (is Settings, shown, password string, err error) {
	if _, err = Parse(text); err != nil {
		return is, "", "", err
	}
	if shown, password, err = hide(text); err != nil {
		return is, "", "", err
	}
	if password == Hidden {
		if _, password, _, err = unstore(s.dir.Text(Name), s.cfg.Secrets()); err == nil && password == "" {
			err = covey.Errorf(covey.Invalid, "no password is set that %s could stand for: write the password", Hidden)
		}
		if err != nil {
			return is, "", "", err
		}
	}
	is, err = Parse(shown)
	return is, shown, password, err
}

// A Tried is what the database has under an address.
type Tried struct {
	directory.External // without the Secret and the TOTP secrets
	There              bool
	Password           bool     // there is one that can be verified
	Notes              []string // what cannot be as it is there
}

// Try asks the database for an address, and changes nothing. text is a setting to try; empty:
// the one that holds. Of a zero address, it tries all queries. Errors say what to do.
func (s *Service) Try(ctx context.Context, text string, addr covey.Address) (Tried, error) {
	if text == "" {
		if text = s.Text(); text == "" {
			return Tried{}, covey.Errorf(covey.NotFound, "there is no database of accounts: see `covey cluster accounts set`")
		}
	}
	settings, _, password, err := s.read(text)
	if err != nil {
		return Tried{}, err
	}
	db, err := openDatabase(settings, password, s.dir)
	if err != nil {
		return Tried{}, err
	}
	defer db.pool.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if err := db.pool.PingContext(ctx); err != nil {
		return Tried{}, covey.Errorf(covey.Unavailable, "this node cannot reach the database: %w", err)
	}
	if addr.IsZero() {
		return Tried{}, db.check(ctx)
	}
	f, err := db.find(ctx, addr.Key())
	t := Tried{External: f.External, There: f.there, Password: f.Secret != "", Notes: f.notes}
	t.Secret, t.Policy.TOTP = "", nil
	t.Notes = append(t.Notes, describePolicy(f.Policy)...)
	if err != nil {
		return t, err
	}
	if own := s.own(ctx, addr); own != "" {
		t.Notes = append(t.Notes, "this is not used: "+own+" was made by `covey`, and comes first")
	}
	comes, err := db.domains(ctx) // of which some may not be local yet
	local := func(name string) bool { return s.dir.Local(name) || slices.Contains(comes, name) }
	for _, to := range f.Targets {
		if !local(to.Domain) {
			t.Notes = append(t.Notes, away(to))
		}
	}
	if f.reserved && !f.there && addr.Local != "" {
		t.Notes = append(t.Notes, "the address has a row but no destination: its mail does not go to the catch-all")
	}
	if !local(addr.Domain) {
		t.Notes = append(t.Notes, "no mail is taken for "+addr.Domain+": `covey domain add "+addr.Domain+"`, or see the query domains")
	}
	return t, err
}

// check runs every query, for an address that nobody has.
func (d *database) check(ctx context.Context) error {
	nobody := covey.Address{Local: "nobody", Domain: "covey.invalid"}
	for _, ask := range []func() error{
		func() error { _, err := d.account(ctx, nobody); return err },
		func() error { _, err := d.secondFactors(ctx, nobody); return err },
		func() error { _, err := d.alias(ctx, nobody); return err },
		func() error { _, err := d.find(ctx, nobody); return err }, // alias_domain too
		func() error { _, err := d.domains(ctx); return err },
	} {
		if err := ask(); err != nil {
			return err
		}
	}
	return nil
}

// own says what `covey` has made under an address; empty: nothing.
func (s *Service) own(ctx context.Context, addr covey.Address) string {
	if a, err := s.dir.Lookup(ctx, addr); err == nil && a.Origin == directory.FromCovey {
		return "account " + addr.String()
	}
	if a, err := s.dir.Alias(addr); err == nil && a.Origin == directory.FromCovey {
		return "alias " + addr.String()
	}
	return ""
}
