package userfile

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
)

// plainPrefix marks a plaintext password, even one that looks like a hash.
const plainPrefix = "{PLAIN}"

// secretOf returns the secret in a row, in the form that the directory accepts.
func secretOf(r row, c columns) (string, error) {
	s := r.at(c.secret)
	switch {
	case !s.filled() && !s.quoted:
		return "", covey.Errorf(covey.Invalid, "no password")
	case !utf8.ValidString(s.text) || strings.ContainsRune(s.text, utf8.RuneError):
		return "", covey.Errorf(covey.Invalid, "the password is not valid UTF-8; "+encodingAdvice)
	case strings.Contains(s.text, "\n"):
		return "", covey.Errorf(covey.Invalid, "the password spans multiple lines")
	}
	text, err := trimSecret(r, c)
	if err != nil {
		return "", err
	}
	if hash, ok := cryptHash(text); ok {
		return hash, checkHash(hash)
	}
	switch _, value, clear := password.Split(text); {
	case !clear:
		return text, checkHash(text)
	case value != text:
		return plainPrefix + value, password.Acceptable(value)
	}
	if err := c.checkPlaintext(r, text); err != nil {
		return "", err
	}
	return plainPrefix + text, password.Acceptable(text)
}

// trimSecret returns the secret without the spaces that the file uses as padding. It returns an
// error if the spaces could be part of the password.
func trimSecret(r row, c columns) (string, error) {
	s := r.at(c.secret)
	text := strings.Trim(s.text, " \t")
	switch {
	case s.quoted || text == s.text:
		return s.text, nil
	case c.padded, isHash(text):
		return text, nil
	case strings.HasPrefix(text, plainPrefix):
		return strings.TrimLeft(s.text, " \t"), nil
	}
	for i, other := range r.cells {
		if i != c.secret && other.hasPadding() {
			return text, nil
		}
	}
	return "", covey.Errorf(covey.Invalid, "the password has leading or trailing spaces; remove them or, if they are part of the password, prefix it with %s", plainPrefix)
}

// cryptHash reports whether s looks like a crypt(3) hash and, if so, returns it with a scheme
// prefix.
func cryptHash(s string) (hash string, ok bool) {
	const minLength = 20 // a short password may also contain two dollar signs
	if len(s) < minLength || s[0] != '$' {
		return "", false
	}
	kind, _, closed := strings.Cut(s[1:], "$")
	if !closed || kind == "" || strings.ContainsFunc(kind, func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '-'
	}) {
		return "", false
	}
	switch {
	case strings.HasPrefix(s, "$argon2id$"):
		return "{ARGON2ID}" + s, true
	case strings.HasPrefix(s, "$argon2i$"):
		return "{ARGON2I}" + s, true
	}
	return "{CRYPT}" + s, true
}

func checkHash(hash string) error {
	if err := password.Check(hash); err != nil {
		return covey.Errorf(covey.Invalid, "%w; if it is a plaintext password, prefix it with %s", err, plainPrefix)
	}
	return nil
}

// checkPlaintext returns an error if a value that looks like a plaintext password may be something
// else.
func (c columns) checkPlaintext(r row, text string) error {
	const desAlphabet = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	reason := ""
	switch {
	case r.passwd() && (text == "x" || text == "*" || strings.HasPrefix(text, "!")):
		reason = "the password is locked or stored in another file"
	case r.passwd() && len(text) == 13 && strings.Trim(text, desAlphabet) == "":
		reason = "this may be an old DES hash, which is not supported"
	case c.hashes:
		reason = "the column contains hashes, but this value is not one"
	case strings.Contains(text, "E+") && strings.Trim(text, "0123456789.,E+") == "":
		reason = "the spreadsheet converted this value to a rounded number; format the column as text and re-enter it"
	case strings.HasPrefix(text, `="`):
		reason = "this is a spreadsheet formula; export its value instead"
	default:
		return nil
	}
	return covey.Errorf(covey.Invalid, "%s; if it is a plaintext password, prefix it with %s", reason, plainPrefix)
}
