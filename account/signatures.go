package account

import (
	"context"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/storage"
)

// These prefixes start the keys of the storage.PreferencesRecords that hold signatures as plain text.
// Each signature has its own record because one can fill a record. Earlier versions ignore the records
// that they do not know, and use Preferences.Signature instead.
const (
	signaturePrefix = "signature " // followed by an address
	delegatePrefix  = "delegate "  // followed by an account ID, so that a successor at the same address does not inherit it
)

func aliasKey(a covey.Address) string { return signaturePrefix + a.Key().String() }
func delegateKey(id covey.AccountID) string {
	return delegatePrefix + strconv.FormatUint(uint64(id), 10)
}

// A Signature is a plain text and, optionally, a formatted version of it.
type Signature struct {
	Text string
	HTML string // sanitized by the front end, with images as data: URLs; empty if there is no formatting
}

// Signatures holds the signatures of a user's identities.
type Signatures struct {
	Default string // Preferences.Signature

	// Own holds the signatures that replace Default, by covey.Address.Key. An empty one means that
	// the address has no signature.
	Own map[covey.Address]string

	// Delegates holds the signatures that users of a shared mailbox have chosen for themselves. They
	// replace all others.
	Delegates map[covey.AccountID]string

	writer covey.AccountID   // the delegate who has opened the mailbox, or 0
	html   map[string]string // by the key of the record that holds the text
}

// For returns the text of the signature that Choose returns.
func (s Signatures) For(from covey.Address) string { return s.Choose(from).Text }

// Choose returns the signature for a sender address. A subaddress such as ann+news@example.org uses the
// signature of its base address.
func (s Signatures) Choose(from covey.Address) Signature {
	if own, ok := s.Delegate(); ok {
		return own
	}
	base, _ := from.Base()
	for _, a := range []covey.Address{from, base} {
		if own, ok := s.Alias(a); ok {
			return own
		}
	}
	return s.Main()
}

// Main returns the default signature.
func (s Signatures) Main() Signature { return Signature{s.Default, s.html[preferencesKey]} }

// Alias returns the signature of an address, and whether it has one of its own.
func (s Signatures) Alias(a covey.Address) (Signature, bool) {
	text, ok := s.Own[a.Key()]
	return Signature{text, s.html[aliasKey(a)]}, ok
}

// Delegate returns the signature of the delegate who has opened the mailbox, and whether there is one.
func (s Signatures) Delegate() (Signature, bool) {
	text, ok := s.Delegates[s.writer]
	return Signature{text, s.html[delegateKey(s.writer)]}, ok
}

// Signatures returns the user's signatures. After an error, only Default is set.
func (u *User) Signatures(ctx context.Context) (Signatures, error) {
	return u.SignaturesWithin(ctx, func(int64) error { return nil })
}

// SignaturesWithin is like Signatures, but calls reserve with the stored size in bytes before it
// decodes the formatting. If reserve fails, it returns the texts along with that error.
func (u *User) SignaturesWithin(ctx context.Context, reserve func(size int64) error) (Signatures, error) {
	s := Signatures{Default: u.Preferences().Signature, Own: make(map[covey.Address]string), Delegates: make(map[covey.AccountID]string)}
	if d := u.account.Delegate; d != nil {
		s.writer = d.ID
	}
	records, err := u.mail.Records(ctx, storage.PreferencesRecord)
	texts := map[string]string{preferencesKey: s.Default}
	var size int64
	for _, r := range records {
		size += int64(len(r.Value))
		if text, ok := strings.CutPrefix(r.Key, signaturePrefix); ok {
			if addr, err := covey.ParseAddress(text); err == nil {
				s.Own[addr.Key()], texts[r.Key] = string(r.Value), string(r.Value)
			}
		} else if text, ok := strings.CutPrefix(r.Key, delegatePrefix); ok {
			if id, err := strconv.ParseUint(text, 10, 64); err == nil && id != 0 {
				s.Delegates[covey.AccountID(id)], texts[r.Key] = string(r.Value), string(r.Value)
			}
		}
	}
	if err := reserve(size); err != nil {
		return s, err
	}
	s.html = make(map[string]string)
	for key, stored := range joinFormatting(records) {
		if text, ok := texts[key]; ok {
			s.html[key] = decodeFormatting(stored.value, text)
		}
	}
	return s, err
}

// SetSignatures stores the texts of the signatures of the given addresses atomically. An address that
// is missing from own goes back to the default signature.
func (u *User) SetSignatures(ctx context.Context, addresses []covey.Address, own map[covey.Address]string) error {
	old, err := u.Signatures(ctx)
	if err != nil {
		return err
	}
	var changes []storage.RecordChange
	for _, addr := range addresses {
		typed, want := own[addr.Key()]
		text, err := cleanSignature(typed)
		if err != nil {
			return err
		}
		change := dropPreference(aliasKey(addr))
		if want {
			change.Op, change.Value = storage.PutRecord, []byte(text)
		}
		if stored, had := old.Own[addr.Key()]; had != want || stored != text {
			changes = append(changes, change)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	if err := feature.Preferences.Require(u.cfg.Directory.Level()); err != nil {
		return err
	}
	return u.mail.ChangeRecords(ctx, changes...)
}

// SetDelegateSignature stores the signature of the delegate who has opened the mailbox. With nil, the
// delegate goes back to the mailbox's signatures. It also deletes the signatures of former delegates.
func (u *User) SetDelegateSignature(ctx context.Context, s *Signature) error {
	if u.account.Delegate == nil {
		return covey.Errorf(covey.Invalid, "set signature: not a shared mailbox")
	}
	if err := feature.DelegateSignatures.Require(u.cfg.Directory.Level()); err != nil {
		return err
	}
	key := delegateKey(u.account.Delegate.ID)
	change, formatted := dropPreference(key), Signature{}
	if s != nil {
		text, err := cleanSignature(s.Text)
		if err != nil {
			return err
		}
		change.Op, change.Value, formatted = storage.PutRecord, []byte(text), *s
	}
	if err := u.dropFormerDelegates(ctx); err != nil {
		return err
	}
	byKey := map[string]Signature{key: formatted}
	if _, err := u.planFormatting(ctx, byKey); err != nil { // a rejected signature must not replace the old text
		return err
	}
	if err := u.mail.ChangeRecords(ctx, change); err != nil {
		return err
	}
	return u.setFormatting(ctx, byKey)
}

func (u *User) dropFormerDelegates(ctx context.Context) error {
	stored, err := u.Signatures(ctx)
	if err != nil {
		return err
	}
	for _, share := range u.cfg.Directory.SharesOf(u.account.ID) {
		delete(stored.Delegates, share.Delegate)
	}
	for id := range stored.Delegates {
		if err := u.setFormatting(ctx, map[string]Signature{delegateKey(id): {}}); err != nil {
			return err
		}
		if err := u.mail.ChangeRecords(ctx, dropPreference(delegateKey(id))); err != nil {
			return err
		}
	}
	return nil
}

func dropPreference(key string) storage.RecordChange {
	return storage.RecordChange{Op: storage.DropRecord, Kind: storage.PreferencesRecord, Key: key}
}

// cleanSignature normalizes a signature as the user typed it, and checks its length.
func cleanSignature(text string) (string, error) {
	text = strings.TrimRight(textclean.Lines(text), "\n ")
	if utf8.RuneCountInString(text) > maxSignature {
		return text, covey.Errorf(covey.TooBig, "%w", covey.Boundf("A signature can have at most %d characters.", maxSignature))
	}
	return text, nil
}
