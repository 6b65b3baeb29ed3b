// Package received finds the client of a relay in the Received fields that the relay wrote.
//
// The client chooses its HELO name, which may look like an address. Each known layout is therefore matched
// from the start of the field, and a field in any other layout has no client.
package received

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/rawheader"
)

const (
	address = `(?:IPv6:)?(?P<ip>[0-9a-fA-F:.]+)(?:%\w+)?`
	maxHelo = 255 // bytes
)

var (
	layouts = [...]*regexp.Regexp{
		// qmail
		regexp.MustCompile(`^from \S+ \(HELO (?P<helo>\S*)\) \((?:\S+@)?\[?` + address + `\]?\) by `),
		// Exim, with and without reverse DNS
		regexp.MustCompile(`^from \S+ \(\[` + address + `\](?::\d+)? helo=(?P<helo>[^\s()]+)`),
		regexp.MustCompile(`^from \[` + address + `\] \((?:port=\d+ )?helo=(?P<helo>[^\s()]+)`),
		// Postfix, sendmail, OpenSMTPD and Covey
		regexp.MustCompile(`^from (?P<helo>\S+) \((?:[^\s()=]+ )?\[` + address + `\]`),
		// Exchange
		regexp.MustCompile(`^from (?P<helo>\S+) \(` + address + `\) by `),
	}
	// localLayout matches the fields of Postfix, qmail, sendmail and Exim for a step within a host.
	localLayout = regexp.MustCompile(`^(?:by |\(qmail |\(from \S+@localhost\) |from \S+ by \S+ with local )`)
	comment     = regexp.MustCompile(`\((?:[^()]|\([^()]*\))*\)`)
	afterLogin  = regexp.MustCompile(`(?i)^(?:E|UTF8)SMTPS?A;?$`) // RFC 3848
)

// An Origin is where a message entered the listed relays. It is zero if a field cannot be read.
type Origin struct {
	Client   netip.Addr
	Helo     string
	Internal bool // the message was written on a relay, or its client had logged in
}

// Find reads the Received fields from the top, up to the first client that is not listed. That client
// wrote the rest. Loopback counts as listed, because a relay's content filter connects from there.
func Find(header []byte, listed func(netip.Addr) bool) Origin {
	for name, field := range rawheader.Fields(header) {
		if !strings.EqualFold(name, "Received") {
			continue
		}
		value := rawheader.Value(field)
		if localLayout.MatchString(value) {
			continue
		}
		o := parse(value)
		if !o.Client.IsValid() || !o.Client.IsLoopback() && !listed(o.Client) {
			return o
		}
	}
	return Origin{Internal: true}
}

func parse(value string) Origin {
	for _, layout := range layouts {
		m := layout.FindStringSubmatch(value)
		if m == nil {
			continue
		}
		client, err := netip.ParseAddr(m[layout.SubexpIndex("ip")])
		if err != nil {
			break
		}
		helo := m[layout.SubexpIndex("helo")]
		return Origin{Client: client.Unmap(), Helo: helo[:min(len(helo), maxHelo)], Internal: loggedIn(value)}
	}
	return Origin{}
}

// loggedIn reports whether a field reads "from NAME by NAME with ESMTPA", apart from its comments.
func loggedIn(value string) bool {
	words := strings.Fields(comment.ReplaceAllString(value, " "))
	return len(words) > 5 && slices.Index(words, "by") == 2 && words[4] == "with" && afterLogin.MatchString(words[5])
}
