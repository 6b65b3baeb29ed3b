package password

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ccojocar/zxcvbn-go/data"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
)

// The range of Policy.MinLength. NIST SP 800-63B requires at least 8 characters, and expects
// passwords of 64 to be accepted.
const (
	DefaultMinLength = 8
	MaxMinLength     = 64
)

const (
	maxSuffix   = 5 // digits and symbols that do not make a common password uncommon, as in Summer2026!
	minNameWord = 3 // characters; shorter words of a name occur in any password
)

// A Policy decides which passwords a person may choose, following NIST SP 800-63B section 5.1.1.2: a
// minimum length and a blocklist, but no rules about kinds of characters. It never applies to a login.
type Policy struct {
	MinLength int // in Unicode code points
}

// An Owner is the person for whom a password is chosen.
type Owner struct {
	Address covey.Address
	Name    string // may be empty
}

// Check returns a covey.Invalid error if the owner may not choose the password. The error wraps a
// covey.Bound that says why, and does not contain the password.
func (p Policy) Check(password string, owner Owner) error {
	reject := func(format string, args ...any) error {
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf(format, args...))
	}
	if utf8.RuneCountInString(password) < p.MinLength {
		return reject("the password is too short: use at least %d characters", p.MinLength)
	}
	if !utf8.ValidString(password) || Acceptable(password) != nil {
		return reject("the password is too long or contains invalid characters")
	}
	folded := textclean.Fold(password)
	joined := withoutSeparators(folded)
	if owner.dominates(folded) || owner.dominates(joined) {
		return reject("the password is too similar to the account's name or address: choose another one")
	}
	common, err := isCommon(folded)
	if err == nil && !common && joined != folded && utf8.RuneCountInString(joined) >= DefaultMinLength {
		common, err = isCommon(joined)
		common = common || isPattern(joined)
	}
	if common || isPattern(folded) {
		return reject("the password is too common or easy to guess: choose another one, such as several unrelated words")
	}
	return err
}

// Generate returns a random password of at least 100 bits that is long enough for the policy.
func (p Policy) Generate() string {
	const groupLength, minGroups = 4, 5
	groups := make([]string, max(minGroups, p.MinLength/(groupLength+1)+1))
	for i := range groups {
		groups[i] = strings.ToLower(rand.Text()[:groupLength])
	}
	return strings.Join(groups, "-")
}

// dominates reports whether a folded password is little more than the owner's name, address or the
// name of the service. A long passphrase may contain them.
func (o Owner) dominates(folded string) bool {
	names := textclean.Fold(o.Address.Local + " " + o.Name + " covey")
	words := strings.FieldsFunc(names, isSeparator)
	labels := strings.Split(textclean.Fold(o.Address.Domain), ".")
	words = append(words, labels[:max(1, len(labels)-1)]...) // "com" and "net" are parts of ordinary words
	words = append(words, textclean.Fold(o.Address.String()), strings.Join(strings.FieldsFunc(textclean.Fold(o.Name), isSeparator), ""))
	words = append(words, withoutSeparators(textclean.Fold(o.Address.Domain)))
	slices.SortFunc(words, func(a, b string) int { return len(b) - len(a) })
	rest := folded
	for _, word := range words {
		if utf8.RuneCountInString(word) >= minNameWord {
			rest = strings.ReplaceAll(rest, word, "")
		}
	}
	return rest != folded && utf8.RuneCountInString(rest) < DefaultMinLength
}

// withoutSeparators removes what people put between words, which makes a password no harder to guess.
// Other symbols do, so they stay.
func withoutSeparators(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(".,-_", r) }), "")
}

func isSeparator(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }

// isPattern reports whether a folded password repeats a few characters, or follows the alphabet or a
// row of the keyboard.
func isPattern(folded string) bool {
	if utf8.RuneCountInString(repeatedUnit(folded)) < DefaultMinLength {
		return true
	}
	reversed := []rune(folded)
	slices.Reverse(reversed)
	rows := []string{"abcdefghijklmnopqrstuvwxyz", "01234567890123456789", "qwertyuiopasdfghjklzxcvbnm", "qwertzuiopasdfghjklyxcvbnm", "azertyuiopqsdfghjklmwxcvbn"}
	return slices.ContainsFunc(rows, func(row string) bool { return strings.Contains(row, folded) || strings.Contains(row, string(reversed)) })
}

// repeatedUnit returns the shortest prefix of which s has two or more repetitions and nothing else. The
// last one may be incomplete. If there is none, it returns s.
func repeatedUnit(s string) string {
	for n := 1; n <= len(s)/2; n++ {
		if s[n:] == s[:len(s)-n] {
			return s[:n]
		}
	}
	return s
}

// isCommon reports whether a folded password is one of the most common ones, alone, repeated or with a
// short suffix. The list is compressed in the binary, and is read on each call. That takes a fraction of
// the time of hashing the password, and nothing stays in memory.
func isCommon(folded string) (bool, error) {
	var common struct{ List []string }
	b, err := data.Asset("data/Passwords.json")
	if err == nil {
		err = json.Unmarshal(b, &common)
	}
	if err != nil {
		return false, fmt.Errorf("read the list of common passwords: %w", err)
	}
	candidates := []string{folded, repeatedUnit(folded)}
	for stem := []rune(folded); len(stem) > 1 && len(candidates) < 2+maxSuffix && !unicode.IsLetter(stem[len(stem)-1]); {
		stem = stem[:len(stem)-1]
		candidates = append(candidates, string(stem))
	}
	substitutions := strings.NewReplacer("@", "a", "0", "o", "$", "s", "3", "e")
	for _, c := range candidates {
		if slices.Contains(common.List, c) || slices.Contains(common.List, substitutions.Replace(c)) {
			return true, nil
		}
	}
	return false, nil
}
