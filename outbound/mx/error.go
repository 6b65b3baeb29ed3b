package mx

import (
	"fmt"

	"github.com/covey-mail/covey"
)

// A Reason explains why mail for a domain cannot be routed.
type Reason uint8

const (
	Failed    Reason = iota // the DNS lookup failed, so nothing is known about the domain
	BadName                 // not a domain name
	NoDomain                // the domain does not exist
	NullMX                  // the domain declares that it accepts no mail (RFC 7505)
	NoHost                  // the domain has neither MX records nor an address
	NoAddress               // none of its MX hosts has an address
	Forbidden               // Guard rejects all of its addresses
	Loop                    // the domain's preferred MX is one of our own hosts
	numReasons
)

// reasons holds the text, enhanced status code (RFC 3463) and error kind of each Reason. The code
// starts with 5 if the kind is permanent.
var reasons = [numReasons]struct {
	text   string
	status string
	kind   covey.Kind
}{
	Failed:    {"DNS lookup failed", "4.4.3", covey.Unavailable},
	BadName:   {"not a domain name", "5.1.2", covey.Invalid},
	NoDomain:  {"no such domain", "5.1.2", covey.NotFound},
	NullMX:    {"the domain does not accept mail", "5.1.10", covey.NotFound},
	NoHost:    {"the domain has neither MX records nor an address", "5.4.4", covey.NotFound},
	NoAddress: {"no MX host has an address", "4.4.4", covey.Unavailable},
	Forbidden: {"the domain's mail servers have only private or forbidden addresses", "5.4.4", covey.Denied},
	Loop:      {"mail for the domain loops back to this server", "5.4.6", covey.Loop},
}

// An Error explains why mail for a domain cannot be routed or why a DNS lookup failed. It also
// carries a covey.Kind.
type Error struct {
	Domain string // the name or address that was looked up, as the caller passed it
	Reason Reason
	Err    error // the cause; may be nil
}

// Error implements error. The text is for operators and logs.
func (e *Error) Error() string {
	text := fmt.Sprintf("%.255q: %s", e.Domain, reasons[e.Reason].text)
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the Kind, and the cause if there is one.
func (e *Error) Unwrap() []error {
	if e.Err == nil {
		return []error{reasons[e.Reason].kind}
	}
	return []error{reasons[e.Reason].kind, e.Err}
}

// Temporary reports whether a later attempt may succeed. NoAddress is usually a configuration
// mistake that gets fixed, but callers may expire such mail sooner than after Failed.
func (e *Error) Temporary() bool { return reasons[e.Reason].kind.Temporary() }

// Status returns the enhanced status code for reports to the sender, such as 5.1.10.
func (e *Error) Status() string { return reasons[e.Reason].status }
