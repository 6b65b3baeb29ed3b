package setupfile

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/credential"
	"github.com/covey-mail/covey/internal/listfile"
)

const maxPasswordFile = 8 << 10 // bytes; the longest password fits even in UTF-32

// readSecret returns the password or hash in a file, with a {SCHEME} prefix.
func (s Source) readSecret(name string) (string, error) {
	path, err := s.path(name)
	if err != nil {
		return "", err
	}
	content, err := s.ReadFile(path, maxPasswordFile)
	if err != nil {
		return "", err
	}
	secret, err := parseSecret(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return secret, nil
}

var schemePrefix = regexp.MustCompile(`^\{[A-Z][-.A-Z0-9]{2,}\}`)

// parseSecret never quotes the content in an error.
func parseSecret(content []byte) (string, error) {
	text, rest, _ := strings.Cut(string(listfile.Text(content)), "\n")
	switch {
	case strings.TrimSpace(rest) != "":
		return "", errors.New("expected a password or a hash on the first line, and nothing after it")
	case strings.TrimSpace(text) == "":
		return "", errors.New("the file is empty")
	case !utf8.ValidString(text):
		return "", errors.New("the password is not valid UTF-8")
	}
	scheme, value, isClear := password.Split(text)
	switch {
	case scheme != "" && isClear:
		text = value
	case password.Knows(scheme) || schemePrefix.MatchString(text):
		return checkHash(text, "")
	case strings.HasPrefix(text, "$") && credential.LooksHashed(text):
		// Only crypt(3) is recognized without a prefix, since a generated password looks like a digest.
		return checkHash(text, "{CRYPT}", "{ARGON2ID}", "{ARGON2I}")
	}
	return "{PLAIN}" + text, password.Acceptable(text)
}

// checkHash returns a hash with the first of the prefixes that makes it valid.
func checkHash(hash string, prefixes ...string) (string, error) {
	for _, prefix := range prefixes {
		secret := prefix + strings.TrimSpace(hash)
		if password.Check(secret) == nil {
			return secret, nil
		}
	}
	return "", errors.New("the hash is malformed, too expensive to verify, or of an unknown scheme; if it is a password, put {PLAIN} before it")
}
