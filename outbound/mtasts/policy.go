package mtasts

import (
	"bytes"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/mx"
)

// Limits on a policy. Those on size and age come from RFC 8461 section 3.2.
const (
	maxPolicy   = 64 << 10
	maxAge      = 31557600 * time.Second
	maxPatterns = 64
	maxID       = 32
)

// A Mode is the level of enforcement that a policy requests.
type Mode uint8

const (
	None    Mode = iota // no requirements, or no policy
	Testing             // report what Enforce would block, but deliver
	Enforce             // deliver only to the listed hosts, over verified TLS
)

// String returns the mode as it is written in a policy.
func (m Mode) String() string {
	switch m {
	case Testing:
		return "testing"
	case Enforce:
		return "enforce"
	}
	return "none"
}

// A Policy is a domain's requirements for senders. The zero Policy requires nothing.
type Policy struct {
	Mode   Mode
	MX     []string // lower-case host names or "*.domain" patterns; must not be modified
	MaxAge time.Duration
}

// Match reports whether one of the policy's patterns matches a host name from an MX record. A
// wildcard matches exactly one label, the leftmost (RFC 8461 section 4.1).
func (p Policy) Match(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	_, parent, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(p.MX, func(pattern string) bool {
		domain, wild := strings.CutPrefix(pattern, "*.")
		return wild && domain == parent || !wild && domain == host
	})
}

// Allows reports whether the policy permits delivery to an MX host. It returns false only if the
// mode is Enforce and no pattern matches. Mail with no allowed host is deferred rather than
// bounced, because the policy may be about to change.
func (p Policy) Allows(host string) bool { return p.Mode != Enforce || p.Match(host) }

// Parse parses a published policy (RFC 8461 section 3.2): "key: value" lines in any order. Unknown
// keys are ignored. If a single-valued key is repeated, the first value counts.
func Parse(b []byte) (Policy, error) {
	if len(b) > maxPolicy {
		return Policy{}, covey.Errorf(covey.TooBig, "MTA-STS policy is larger than %d bytes", maxPolicy)
	}
	var p Policy
	fields := make(map[string]string)
	for line := range bytes.Lines(b) {
		key, value, ok := strings.Cut(strings.TrimRight(string(line), " \t\r\n"), ":")
		if key == "" && !ok {
			continue
		}
		value = strings.Trim(value, " \t")
		if !ok {
			return Policy{}, covey.Errorf(covey.Invalid, "MTA-STS policy: line %.64q has no colon", key)
		}
		switch key {
		case "mx":
			pattern, err := parsePattern(value)
			if err != nil {
				return Policy{}, err
			}
			p.MX = append(p.MX, pattern)
		case "version", "mode", "max_age":
			if _, seen := fields[key]; !seen {
				fields[key] = value
			}
		}
		if len(p.MX) > maxPatterns {
			return Policy{}, covey.Errorf(covey.Limit, "MTA-STS policy lists more than %d hosts", maxPatterns)
		}
	}
	return p, p.fill(fields)
}

// fill sets the single-valued fields and validates the policy.
func (p *Policy) fill(fields map[string]string) error {
	if v := fields["version"]; v != "STSv1" {
		return covey.Errorf(covey.Invalid, "MTA-STS policy: invalid version %.16q", v)
	}
	switch mode := fields["mode"]; mode {
	case "enforce":
		p.Mode = Enforce
	case "testing":
		p.Mode = Testing
	case "none":
	default:
		return covey.Errorf(covey.Invalid, "MTA-STS policy: invalid mode %.16q", mode)
	}
	seconds, err := strconv.ParseUint(fields["max_age"], 10, 64)
	if err != nil || len(fields["max_age"]) > 10 {
		return covey.Errorf(covey.Invalid, "MTA-STS policy: invalid max_age %.16q", fields["max_age"])
	}
	p.MaxAge = time.Duration(min(seconds, uint64(maxAge/time.Second))) * time.Second
	if p.Mode != None && len(p.MX) == 0 {
		return covey.Errorf(covey.Invalid, "MTA-STS policy: mode %s without mx", p.Mode)
	}
	return nil
}

// parsePattern validates a host name, whose first label may be a wildcard.
func parsePattern(s string) (string, error) {
	domain, wild := strings.CutPrefix(s, "*.")
	name, err := mx.ASCII(domain)
	if _, notIP := netip.ParseAddr(name); err != nil || notIP == nil {
		return "", covey.Errorf(covey.Invalid, "MTA-STS policy: invalid mx %.64q", s)
	}
	if wild {
		name = "*." + name
	}
	return name, nil
}

// parseID returns the policy id in a domain's TXT records, or "" unless exactly one record
// announces a policy (RFC 8461 section 3.1).
func parseID(records []string) string {
	records = slices.DeleteFunc(slices.Clone(records), func(r string) bool {
		version, _, _ := strings.Cut(r, ";")
		return strings.TrimRight(version, " \t") != "v=STSv1"
	})
	if len(records) != 1 {
		return ""
	}
	for i, field := range strings.Split(records[0], ";") {
		key, id, _ := strings.Cut(field, "=")
		if i == 0 || strings.Trim(key, " \t") != "id" {
			continue
		}
		id = strings.Trim(id, " \t")
		if len(id) > maxID || strings.ContainsFunc(id, notAlphanumeric) {
			return ""
		}
		return id
	}
	return ""
}

func notAlphanumeric(r rune) bool {
	return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
}
