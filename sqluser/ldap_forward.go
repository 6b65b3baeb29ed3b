package sqluser

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/ldapuser"
)

// forwardItem matches one item of a comma-separated list. A comma within quotes does not end it.
var forwardItem = regexp.MustCompile(`(?:"[^"]*"|[^,])+`)

var errCommandOrFile = errors.New("commands and files are not supported")

// readForwarding makes an account forward to the values of its entry's forward attribute. The account
// keeps a copy if one of them is its own address or cannot be used, so that no mail is lost.
func (l *ldapSource) readForwarding(account *record, e ldapuser.Entry) {
	list := strings.Join(e.Forwards, ",")
	if len(list) > maxGoto {
		account.notes = append(account.notes, tooManyForwardsNote)
		return
	}
	var alias record
	for _, item := range forwardItem.FindAllString(list, -1) {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		to, err := parseForward(item, e, account.Address, cmp.Or(l.addressDomain, account.Address.Domain))
		switch {
		case err != nil:
			alias.self = true
			account.notes = append(account.notes, fmt.Sprintf("mail is kept instead of being forwarded to %.80q: %v", item, err))
		case to == account.Address || e.Has(to) && directory.Hosting{Directory: l.dir}.Delivers(to.Domain):
			alias.self = true
		default:
			alias.self = alias.self || skipReason(l.dir, to) != ""
			alias.Targets = append(alias.Targets, to)
		}
	}
	addForwarding(l.dir, account, alias)
}

// parseForward parses a destination as in Postfix's aliases(5). The entry's user name stands for its
// own address, and any other name without a domain belongs to the given one.
func parseForward(item string, e ldapuser.Entry, own covey.Address, domain string) (covey.Address, error) {
	text := strings.TrimPrefix(unquote(item), `\`)
	if scheme, rest, ok := strings.Cut(text, ":"); ok && strings.EqualFold(scheme, "smtp") { // Active Directory's targetAddress
		text = rest
	}
	bare := !strings.Contains(text, "@")
	switch {
	case bare && strings.Contains(text, "/"):
		return covey.Address{}, errCommandOrFile
	case strings.IndexAny(strings.TrimLeft(text, `"\`), "|/") == 0: // both are valid in a local part
		return covey.Address{}, errCommandOrFile
	case bare && strings.EqualFold(text, e.UserName):
		return own, nil
	case bare:
		text += "@" + domain
	}
	to, err := covey.ParseAddress(text)
	return to.Key(), err
}
