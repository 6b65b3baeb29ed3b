package auth

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/risky"
	"github.com/covey-mail/covey/outbound/mx"
)

// A topic is what a signal is about. Signals on one topic tend to have one cause, so they count once.
type topic uint8

const (
	reverseDNS topic = iota
	heloName
	sender
	attachments
)

// minTopics is the number of topics on which signals must agree.
const minTopics = 3

// A signal is evidence of spam that needs no training.
type signal struct {
	name, text string // see inbound.Signal
	topic      topic
	deceptive  bool // otherwise it is what a neglected server does too, and cannot convict
	found      func(*evidence) bool
}

var signals = [...]signal{
	{"no-rdns", "no reverse DNS", reverseDNS, false, (*evidence).noReverseDNS},
	{"generic-rdns", "generic reverse DNS", reverseDNS, false, (*evidence).genericReverseDNS},
	{"bad-helo", "invalid HELO name", heloName, false, (*evidence).invalidHelo},
	{"forged-helo", "HELO name is a local domain", heloName, true, (*evidence).localHelo},
	{"spf-fail", "SPF failed without DKIM", sender, true, (*evidence).failedSPF},
	{"local-domain", "unauthenticated use of a local domain", sender, true, (*evidence).localAuthor},
	{"no-domain", "sender domain does not exist", sender, false, (*evidence).unknownDomain},
	{"name-address", "another domain's address as the sender's name", sender, true, (*evidence).addressInName},
	{"attachment", "dangerous attachment", attachments, true, (*evidence).riskyAttachment},
}

// evidence is what the signals are derived from.
type evidence struct {
	*inbound.Envelope
	envelopeFacts
	v     *inbound.Verdict
	local func(domain string) bool

	external   bool // the client is not on the LAN, where printers and scripts fail every check
	unverified bool // the author is not authenticated, and no failed lookup can be the cause
}

// envelopeFacts are the results of the lookups that only signals need. A failed lookup leaves false.
type envelopeFacts struct {
	forgedHelo bool // the HELO name is a local domain, and does not resolve to the client
	noDomain   bool // the envelope sender's domain does not exist
}

func (c *Checker) lookUpEnvelope(q *querier, client netip.Addr, helo, domain string) (f envelopeFacts) {
	if name, err := mx.ASCII(helo); err == nil && c.settings.local(name) {
		a, ok := q.lookup(name, addressType(client))
		f.forgedHelo = ok && !slices.Contains(a.Addrs(), client)
	}
	if name, err := mx.ASCII(domain); err == nil && domain != "" {
		a, ok := q.lookup(name, dns.TypeTXT) // the same query as SPF's first
		f.noDomain = ok && !a.Exists
	}
	return f
}

// sharedAddresses is the range of RFC 6598, which VPNs use as a private network.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

// addSignals adds the signals to a verdict that has the results of authentication.
func (s *scan) addSignals(v *inbound.Verdict) {
	e := evidence{Envelope: s.buffer.envelope, envelopeFacts: s.facts, v: v, local: s.c.settings.local}
	e.external = e.Client.IsValid() && !e.Client.IsPrivate() && !e.Client.IsLinkLocalUnicast() && !sharedAddresses.Contains(e.Client)
	e.unverified = !v.Authenticated && v.SPF.Result != inbound.TempError && v.DMARC.Result != inbound.TempError && !e.hasSignature(inbound.TempError)
	var topics []topic
	deceptive := false
	for _, sig := range signals {
		if !e.external && sig.topic != attachments || !sig.found(&e) {
			continue
		}
		v.Signals = append(v.Signals, inbound.Signal{Name: sig.name, Text: sig.text})
		if deceptive = deceptive || sig.deceptive; !slices.Contains(topics, sig.topic) {
			topics = append(topics, sig.topic)
		}
	}
	v.SignalsAgree = deceptive && len(topics) >= minTopics
}

func (e *evidence) hasSignature(r inbound.Result) bool {
	return slices.ContainsFunc(e.v.DKIM, func(s inbound.DKIM) bool { return s.Result == r })
}

func (e *evidence) noReverseDNS() bool {
	return e.v.IPRev.Result == inbound.Fail || e.v.IPRev.Result == inbound.PermError
}

// genericReverseDNS looks for the end of the client's IPv4 address in its name, as access providers
// write it. Bulk senders name their servers so too, but they are authenticated.
func (e *evidence) genericReverseDNS() bool {
	if !e.unverified || !e.Client.Is4() || e.v.SPF.Result == inbound.Pass {
		return false
	}
	var numbers []byte
	for digits := range strings.FieldsFuncSeq(e.v.IPRev.Name, func(c rune) bool { return c < '0' || c > '9' }) {
		if n, err := strconv.ParseUint(digits, 10, 8); err == nil {
			numbers = append(numbers, byte(n))
		}
	}
	ip := e.Client.As4()
	return strings.Contains(string(numbers), string(ip[1:])) || strings.Contains(string(numbers), string([]byte{ip[3], ip[2], ip[1]}))
}

// invalidHelo reports a name that is neither a full domain name nor an address literal (RFC 5321
// section 4.1.1.1). A literal need not match, because the client may be behind NAT.
func (e *evidence) invalidHelo() bool {
	name := strings.ToLower(e.Helo)
	if literal, ok := strings.CutPrefix(name, "["); ok {
		_, err := netip.ParseAddr(strings.TrimPrefix(strings.TrimSuffix(literal, "]"), "ipv6:"))
		return err != nil
	}
	if name == "localhost" || name == "localhost.localdomain" {
		return !e.Client.IsLoopback()
	}
	_, notAddress := netip.ParseAddr(name)
	name, err := mx.ASCII(name)
	return notAddress == nil || err != nil || !strings.Contains(name, ".")
}

func (e *evidence) localHelo() bool { return e.forgedHelo && e.unverified }

// failedSPF ignores softfail, with which a domain says that it is not sure.
func (e *evidence) failedSPF() bool {
	return e.v.SPF.Result == inbound.Fail && !e.hasSignature(inbound.Pass) && !e.hasSignature(inbound.TempError)
}

func (e *evidence) localAuthor() bool {
	return e.unverified && e.v.DMARC.Domain != "" && e.local(e.v.DMARC.Domain)
}

func (e *evidence) unknownDomain() bool { return e.noDomain && e.unverified }

var addressPattern = regexp.MustCompile(`\w@([\w-]+(?:\.[\w-]+)+)`)

// addressInName leaves out verified senders, because lists and ticket systems write such names.
func (e *evidence) addressInName() bool {
	if !e.unverified || e.Summary == nil || len(e.Summary.Header.From) == 0 {
		return false
	}
	from := &e.Summary.Header.From[0]
	m := addressPattern.FindStringSubmatch(from.NameText())
	return m != nil && !related(strings.ToLower(m[1]), strings.ToLower(from.Host))
}

func (e *evidence) riskyAttachment() bool { return e.Summary != nil && risky.Part(e.Summary.Root) }
