package display

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// maxGateways limits how often a link is unwrapped. Each organization that a message passes may wrap it.
const maxGateways = 4

var (
	// gateway matches the hosts of services that rewrite the links in other people's mail. A URL in the query
	// of any other host proves nothing about where that host redirects.
	gateway = regexp.MustCompile(`(^|\.)(safelinks\.protection\.(outlook\.com|office365\.us)|urldefense\.(com|us|proofpoint\.com)|linkprotect\.cudasvc\.com|` +
		`secure-web\.cisco\.com|mimecast(protect)?\.com|trendmicro\.com|protection\.sophos\.com|clicktime\.symantec\.com|fireeye\.com|` +
		`checkpoint\.com|avanan\.click)$|^(www\.google\.com|lm?\.facebook\.com|deref-(gmx\.(net|com)|web\.de|mail\.com))$`)

	// trackerHost matches hosts such as click.example.com and url123.example.com, and those of mailing services.
	trackerHost = regexp.MustCompile(`^([a-z0-9]+-)?(cl|clicks?|clickthru|ct|e|em|email|go|l|links?|lnk|r|redir(ect)?|t|tr|track(er|ing)?|trk|url)\d*[.-][^.]+\.|` +
		`(^|\.)(list-manage\.com|sendgrid\.net|mandrillapp\.com|rs6\.net|awstrack\.me|mjt\.lu|hubspotlinks\w*\.com|(cmail|createsend)\d*\.com|pstmrk\.it|` +
		`klclick\d*\.com|sendib\w+\.com|mailtrack\.io|exct\.net)$`)

	// trackerPath matches paths such as /ls/click and /c/1a2b.
	trackerPath = regexp.MustCompile(`(?i)[^/]/(c|cl0?|clicks?|ct|r|redir(ect)?|t|track(ing)?)([/?]|\.\w+\?)`)

	// opaqueToken matches a path or query with an identifier such as a tracker gives to each recipient.
	opaqueToken = regexp.MustCompile(`[^/]/.*[\w=%-]{20}`)

	// innerURL matches a URL in the unescaped path or query of another.
	innerURL = regexp.MustCompile(`(?i)[/?=_*](https?:/+[^&\s]+)`)

	// proofpointEscapes restores the characters that matter in a URL that Proofpoint's version 2 has encoded.
	proofpointEscapes = strings.NewReplacer("-3A", ":", "-2D", "-", "-3F", "?", "-3D", "=", "-40", "@", "-23", "#", "-25", "%", "-26", "&", "-5C", `\`, "_", "/")
)

// withoutGateways returns the URL that security gateways such as Safe Links have wrapped. It stops at a
// gateway that does not reveal it.
func withoutGateways(link string) string {
	for range maxGateways {
		host := hostOf(link)
		isOtherPage := host == "www.google.com" && !strings.Contains(link, ".com/url?")
		if isOtherPage || !gateway.MatchString(host) {
			break
		}
		next := gatewayTarget(link, host)
		if next == "" {
			break
		}
		link = next
	}
	return link
}

// gatewayTarget returns the URL that a gateway's link leads to, or "" if that is unknown.
func gatewayTarget(link, host string) string {
	if _, wrapped, ok := strings.Cut(link, "/v3/__"); ok && strings.HasPrefix(host, "urldefense.") {
		return wrapped[:max(strings.LastIndex(wrapped, "__;"), 0)]
	}
	path, query, _ := strings.Cut(link, "?")
	if inner := embeddedURL(path); inner != "" {
		inner, _, _ = strings.Cut(inner, "___.") // Check Point's suffix
		return inner
	}
	values, _ := url.ParseQuery(query) // the valid parameters are enough
	switch {
	case strings.HasPrefix(host, "urldefense."):
		return proofpointEscapes.Replace(values.Get("u"))
	case strings.Contains(host, "mimecast") && values.Has("domain"):
		return "https://" + values.Get("domain")
	}
	var targets []string
	for _, list := range values {
		targets = append(targets, slices.DeleteFunc(list, func(v string) bool { return hostOf(v) == "" })...)
	}
	if len(targets) != 1 { // a second one could be a decoy
		return ""
	}
	return targets[0]
}

// embeddedURL returns the first URL in the path or query of a link, or "".
func embeddedURL(link string) string {
	if unescaped, err := url.PathUnescape(link); err == nil {
		link = unescaped
	}
	if m := innerURL.FindStringSubmatch(link); m != nil {
		return m[1]
	}
	return ""
}

// looksLikeTracker reports whether a link has the host or the path of a click tracker.
func looksLikeTracker(link string) bool {
	return trackerHost.MatchString(hostOf(link)) || trackerPath.MatchString(link)
}
