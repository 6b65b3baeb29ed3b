package sendmail

import (
	"strings"
	"unicode"

	"github.com/covey-mail/covey/internal/addrscan"
)

// splitAddresses returns the addresses in a list. It keeps malformed ones, so that the node can bounce them.
func splitAddresses(list string) ([]string, error) {
	found, err := addrscan.Find(printable(list))
	var addresses []string
	for _, a := range found {
		addresses = append(addresses, a.Text)
	}
	return addresses, err
}

// printable replaces control characters with spaces, and invalid UTF-8 with U+FFFD.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}
