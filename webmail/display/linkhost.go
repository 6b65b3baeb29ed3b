package display

import (
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/idna"
	"golang.org/x/net/publicsuffix"

	"github.com/covey-mail/covey/internal/message"
)

const (
	maxLinkText   = 2 << 10 // bytes of a link's text that are examined
	maxHostLength = 253
)

// hostNoteStyle is the style of the note that shows a link's real host. Important declarations in an
// attribute override all of the sender's rules, and "all" stops inheritance.
const hostNoteStyle = `all:initial!important;position:relative!important;z-index:2147483647!important;direction:ltr!important;unicode-bidi:isolate!important;` +
	`margin:0 4px!important;padding:1px 5px!important;border-radius:4px!important;background:#fff1c2!important;color:#4d3800!important;` +
	`font:13px/18px system-ui,sans-serif!important;overflow-wrap:anywhere!important`

var (
	// shownURL matches the start of a URL in a link's text, and its host.
	shownURL = regexp.MustCompile(`(?:https?:/+|\bwww\.)([\pL\pN\pM._-]+)`)

	// shownHost matches a text that is only a host name, with an optional port and path.
	shownHost = regexp.MustCompile(`^[<(\[]?((?:[\pL\pN\pM-]+\.)+\pL{2,})(?::\d+)?(?:/\S*|[>)\].,]*)$`)

	// fileExtensions are top-level domains that more often end a file name, as in README.md.
	fileExtensions = allowlist(`ac am bb cc in java md mk ml mov ms pl pm ps pub py rs sh so target tf zip`, nil)
)

// A linkChecker finds links whose text names another site than their target.
type linkChecker struct {
	sender     string   // the site of the From address
	recipients []string // the sites of the To and Cc addresses
	newsletter bool

	target string // of the open link; empty if there is none
	text   []byte
}

func newLinkChecker(s *Shown) *linkChecker {
	k := new(linkChecker)
	if len(s.Header.From) > 0 {
		k.sender = addressSite(s.Header.From[0])
	}
	const maxRecipients = 20
	for _, list := range [][]message.Address{s.Header.To, s.Header.Cc} {
		for _, a := range list[:min(len(list), maxRecipients)] {
			k.recipients = append(k.recipients, addressSite(a))
		}
	}
	if s.sum != nil && s.want.In == nil {
		k.newsletter = s.sum.Heading.ListUnsubscribe != "" && s.sum.Heading.ListPost == ""
	}
	return k
}

func addressSite(a message.Address) string { return siteOf(asciiHost(a.Host)) }

func (k *linkChecker) addText(s string) {
	if k.target == "" {
		return
	}
	for _, r := range s {
		isPadding := unicode.IsSpace(r) && (len(k.text) == 0 || k.text[len(k.text)-1] == ' ')
		switch {
		case len(k.text) >= maxLinkText:
			return
		case isPadding, unicode.Is(unicode.Cf, r):
		case unicode.IsSpace(r):
			k.text = append(k.text, ' ')
		default:
			k.text = append(k.text, string(unicode.ToLower(r))...)
		}
	}
}

// endLink ends the open link, if any, and shows its real host if its text is misleading.
func (c *cleaner) endLink() {
	k := c.links
	if k == nil || k.target == "" {
		return
	}
	host := k.realHost(strings.TrimSpace(string(k.text)), k.target)
	k.target, k.text = "", k.text[:0]
	if host != "" {
		c.w.WriteString(`<span style="` + hostNoteStyle + `">` + html.EscapeString(c.o.lang.T("links to {host}", host)) + `</span>`)
	}
}

// realHost returns the host that a link leads to, or "" if its text does not suggest another site.
func (k *linkChecker) realHost(text, target string) string {
	shown := siteOf(hostInText(withoutGateways(text)))
	if shown == "" {
		return ""
	}
	target = withoutGateways(target)
	host := hostOf(target)
	if host == "" || siteOf(host) == shown || k.isTracked(text, shown, target) {
		return ""
	}
	if len(host) > maxHostLength {
		return "…" + strings.ToValidUTF8(host[len(host)-maxHostLength:], "")
	}
	return host
}

// isTracked reports whether a link to the shown site plausibly passes through the sender's click tracker.
// Anybody can imitate a tracker, so that is not enough: the site must be the sender's own, or the message
// a newsletter that only names it, without a URL such as https://bank.example/login. It must not be the
// recipient's, which is what phishing for mail passwords shows.
func (k *linkChecker) isTracked(text, shown, target string) bool {
	own := shown == k.sender
	mentioned := k.newsletter && !strings.Contains(text, "/")
	if !own && !mentioned || slices.Contains(k.recipients, shown) {
		return false
	}
	if next := embeddedURL(target); next != "" {
		return siteOf(hostOf(next)) == shown
	}
	return looksLikeTracker(target) || k.newsletter && opaqueToken.MatchString(target)
}

// hostInText returns the host that a link's lowercase text names, or "".
func hostInText(text string) string {
	if !strings.Contains(text, ".") {
		return ""
	}
	if m := shownURL.FindStringSubmatchIndex(text); m != nil {
		host := text[m[2]:m[3]]
		isCut := strings.HasSuffix(host, "..") || strings.HasPrefix(text[m[3]:], "…")
		if isCut || !strings.Contains(strings.Trim(host, "."), ".") {
			return ""
		}
		return asciiHost(cutSentence(host))
	}
	m := shownHost.FindStringSubmatch(text)
	if m == nil {
		return ""
	}
	host := asciiHost(m[1])
	top := host[strings.LastIndexByte(host, '.')+1:]
	_, exists := publicsuffix.PublicSuffix("a." + top)
	isReserved := top == "example" || top == "test" // RFC 2606
	isFile := fileExtensions[top] != "" && !strings.Contains(text, "/")
	if isFile || !exists && !isReserved {
		return ""
	}
	return host
}

// hostOf returns the host of an HTTP URL as a browser reads it, or "" for another URL. Unlike net/url,
// browsers accept backslashes, missing slashes and invalid escapes.
func hostOf(link string) string {
	scheme, rest, _ := strings.Cut(link, ":")
	if !strings.EqualFold(scheme, "http") && !strings.EqualFold(scheme, "https") {
		return ""
	}
	host := strings.TrimLeft(rest, `/\`)
	if end := strings.IndexAny(host, `/\?#`); end >= 0 {
		host = host[:end]
	}
	host = host[strings.LastIndexByte(host, '@')+1:]
	if port := strings.LastIndexByte(host, ':'); port > strings.LastIndexByte(host, ']') {
		host = host[:port]
	}
	if unescaped, err := url.PathUnescape(host); err == nil {
		host = unescaped
	}
	return asciiHost(host)
}

// asciiHost returns a host name in lowercase ASCII, which exposes lookalike characters.
func asciiHost(host string) string {
	if len(host) <= 4*maxHostLength {
		if ascii, _ := idna.Lookup.ToASCII(host); ascii != "" { // browsers also accept names with an error, such as an underscore
			host = ascii
		}
	}
	return strings.ToLower(strings.TrimRight(host, "."))
}

// siteOf returns the registered domain of a host, such as example.co.uk for www.example.co.uk. An IP
// address is its own site.
func siteOf(host string) string {
	site, err := publicsuffix.EffectiveTLDPlusOne(host)
	if err != nil {
		return host
	}
	return site
}
