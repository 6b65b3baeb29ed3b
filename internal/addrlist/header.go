package addrlist

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
)

// Of returns an address from a message header, without its name, as a user would type it.
func Of(a *message.Address) string {
	given, complete := a.Given()
	if complete {
		given = covey.Address{Local: a.Mailbox, Domain: a.Host}.String()
	}
	return textclean.Line(given, MaxAddress)
}

// FormatAll returns the addresses from a message header as a user would type them.
func FormatAll(list []message.Address) string {
	var out []string
	for _, a := range JoinNames(list) {
		if address := Of(&a); address != "" {
			out = append(out, Format(textclean.LineChars(a.NameText(), MaxName), address))
		}
	}
	return strings.Join(out, ", ")
}

// JoinNames returns the addresses in list without group markers, and repairs unquoted names that
// contain a comma. The header parser reads "Lee, Ann <ann@example.org>" as the incomplete address
// "Lee" followed by an address with the name "Ann".
func JoinNames(list []message.Address) (out []message.Address) {
	partial := 0 // number of trailing elements of out that have no domain
	for _, a := range list {
		given, complete := a.Given()
		if a.Host == "" || given == "" {
			partial = 0
			continue
		}
		if complete && a.Name != "" {
			var words []string
			for _, word := range out[len(out)-partial:] {
				words = append(words, word.Mailbox)
			}
			out, a.Name = out[:len(out)-partial], strings.Join(append(words, a.Name), ", ")
		}
		if out, partial = append(out, a), partial+1; complete {
			partial = 0
		}
	}
	return out
}
