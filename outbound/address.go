package outbound

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/mx"
)

// parseStoredAddress parses an address that was valid when it was queued.
func parseStoredAddress(s string) covey.Address {
	a, err := covey.ParseSender(s)
	if err == nil {
		return a
	}
	i := max(strings.LastIndexByte(s, '@'), 0)
	return covey.Address{Local: s[:i], Domain: strings.TrimPrefix(s[i:], "@")} // let the remote server say what is wrong with it
}

// wireAddress returns an address as it is sent to remote servers. Its domain is converted to ASCII,
// so only the local part can require SMTPUTF8, which many servers lack.
func wireAddress(s string) covey.Address {
	a := parseStoredAddress(s)
	if name, err := mx.ASCII(a.Domain); err == nil {
		a.Domain = name
	}
	return a
}
