// Package publish says which DNS records a domain needs so that its mail comes here, and
// what it sends is believed: MX, SPF (RFC 7208), DKIM (RFC 6376), DMARC (RFC 9989), and the
// addresses and PTR records of the hosts that send. Check compares them with what DNS has.
//
// Nothing is written to DNS. Of SPF, Check understands what others mostly write; macros and
// the ptr mechanism match nothing here.
package publish

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"

	"github.com/covey-mail/covey/outbound/sign"
)

// A Plan is what the records are made of.
type Plan struct {
	Domain string // in ASCII
	Hosts  []Host
	Keys   []*sign.Signer // of the domain

	// Smarthost is the server that all mail leaves by; empty: the hosts send themselves.
	Smarthost string
}

// A Host takes mail for the domain, and sends it.
type Host struct {
	Name  string
	Addrs []netip.Addr // from which it sends; none: they are not known
}

// A Purpose says what a record is for.
type Purpose string

// The purposes, as people read them.
const (
	MX      Purpose = "MX"
	Address Purpose = "address"
	SPF     Purpose = "SPF"
	DKIM    Purpose = "DKIM"
	DMARC   Purpose = "DMARC"
	PTR     Purpose = "PTR"
)

// A Record is one to publish.
type Record struct {
	Purpose Purpose
	Name    string // without a dot at the end
	Type    string // as DNS has it
	Data    string // as a zone file has it

	text string // of a TXT record, in one piece
	host Host   // that an MX, address or PTR record is about
	addr netip.Addr
}

// preference is that of all MX records: mail comes to any host.
const preference = "10 "

// Records returns the records of a plan, in the order of Purpose.
func Records(p Plan) (list []Record) {
	for _, h := range p.Hosts {
		list = append(list, Record{Purpose: MX, Name: p.Domain, Type: "MX", Data: preference + h.Name + ".", host: h})
	}
	for _, h := range p.Hosts {
		for _, a := range h.Addrs {
			r := Record{Purpose: Address, Name: h.Name, Type: "A", Data: a.String(), host: h, addr: a}
			if a.Is6() {
				r.Type = "AAAA"
			}
			list = append(list, r)
		}
	}
	list = append(list, text(SPF, p.Domain, split(spfFor(p))...))
	for _, k := range p.Keys {
		if name, parts, err := k.Record(); err == nil { // a key without one signs nothing
			list = append(list, text(DKIM, name, parts...))
		}
	}
	list = append(list, text(DMARC, "_dmarc."+p.Domain, "v=DMARC1; p=none"))
	if p.Smarthost != "" {
		return list
	}
	for _, h := range p.Hosts {
		for _, a := range h.Addrs {
			if name, err := dns.ReverseAddr(a.String()); err == nil {
				list = append(list, Record{Purpose: PTR, Name: strings.TrimSuffix(name, "."), Type: "PTR", Data: h.Name + ".", host: h, addr: a})
			}
		}
	}
	return list
}

// text returns a TXT record of strings that belong together.
func text(p Purpose, name string, parts ...string) Record {
	return Record{Purpose: p, Name: name, Type: "TXT", Data: `"` + strings.Join(parts, `" "`) + `"`, text: strings.Join(parts, "")}
}

// split cuts a text into the strings of a TXT record, which hold 255 bytes each and are joined
// without spaces (RFC 7208 section 3.3).
func split(s string) (parts []string) {
	const maxString = 255
	for ; len(s) > maxString; s = s[maxString:] {
		parts = append(parts, s[:maxString])
	}
	return append(parts, s)
}

// spfFor returns the SPF record that names all hosts, by their addresses as far as they are
// known. Others may have to be added to it: so it ends with "not likely", not with "no".
func spfFor(p Plan) string {
	words := []string{"v=spf1"}
	for _, h := range p.Hosts {
		for _, a := range h.Addrs {
			if a.Is4() {
				words = append(words, "ip4:"+a.String())
			} else {
				words = append(words, "ip6:"+a.String())
			}
		}
		if len(h.Addrs) == 0 {
			words = append(words, "a:"+h.Name)
		}
	}
	return strings.Join(append(words, "~all"), " ")
}
