package mta

import (
	"encoding/base64"
	"net/netip"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
)

// A request is one line of the authentication protocol, sent by the MTA.
type request struct {
	verb      string // VERSION, AUTH, CONT or CANCEL; others are ignored
	id        string // identifies the exchange
	response  []byte // nil if absent
	badBase64 bool   // the response could not be decoded

	// The remaining fields are set only for AUTH.
	mech    string
	service string     // for example, smtp
	remote  netip.Addr // the user's IP address; zero if the MTA did not send it
	secured bool       // the user is on TLS or on the MTA's own host
}

// parseRequest parses a line of tab-separated fields. The fields after the mechanism are
// parameters, usually name=value. Unknown parameters are ignored.
func parseRequest(line string) (q request, err error) {
	fields := strings.Split(line, "\t")
	q.verb = fields[0]
	switch q.verb {
	case "VERSION":
		if len(fields) < 2 || fields[1] != "1" {
			return q, covey.Errorf(covey.Invalid, "unsupported protocol version %.20q, expected 1", fields[1:])
		}
		return q, nil
	case "AUTH", "CONT", "CANCEL":
	default:
		return q, nil
	}
	if len(fields) < 2 {
		return q, covey.Errorf(covey.Invalid, "%s without an id", q.verb)
	}
	if _, err := strconv.ParseUint(fields[1], 10, 32); err != nil {
		return q, covey.Errorf(covey.Invalid, "%s: id %.20q is not a 32-bit number", q.verb, fields[1])
	}
	q.id = fields[1]
	switch {
	case q.verb == "CANCEL":
	case len(fields) < 3:
		return q, covey.Errorf(covey.Invalid, "%s has only %d fields", q.verb, len(fields))
	case q.verb == "CONT":
		q.decode(fields[2])
	default:
		q.mech = fields[2]
		q.parameters(fields[3:])
	}
	return q, nil
}

// parameters parses the parameters of AUTH. It stops at "resp=", because anything after that may
// have been injected by the user.
func (q *request) parameters(fields []string) {
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		switch name {
		case "service":
			q.service = value
		case "rip":
			if a, err := netip.ParseAddr(value); err == nil {
				q.remote = a.Unmap()
			}
		case "secured":
			q.secured = true
		case "resp":
			if value != "" { // Exim sends resp= for no response; an empty response is "="
				q.decode(value)
			}
			return
		}
	}
}

// decode decodes a base64 response.
func (q *request) decode(text string) {
	if text == "=" {
		text = ""
	}
	var err error
	q.response, err = base64.StdEncoding.DecodeString(text)
	q.badBase64 = err != nil
}
