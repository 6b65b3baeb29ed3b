// Package origto encodes the envelope recipients that lead to one account.
//
// They travel to the leader of the account's shard in the X-Original-To field of the copy's prefix,
// separated by a comma and a tab, which no address contains. A last element "*" stands for addresses
// that did not fit. The leader runs the account's filters for each address, and stores only one.
package origto

import (
	"bytes"
	"slices"
	"strings"
)

// Max is the number of addresses in a List, and so limits the runs of a script for one message.
const Max = 32

const (
	name      = "X-Original-To: "
	separator = ",\t"
	omitted   = "*"
)

// A List holds addresses without control characters, the most important first.
type List struct {
	Addresses []string
	Truncated bool // there were more
}

// Add appends an address, or sets Truncated if the list is full.
func (l *List) Add(address string) {
	if len(l.Addresses) == Max {
		l.Truncated = true
		return
	}
	l.Addresses = append(l.Addresses, address)
}

// Several reports whether the message was sent to more than one address.
func (l List) Several() bool { return len(l.Addresses) > 1 || l.Truncated }

// Field returns the header field with as many addresses as fit in limit bytes, or "" if none does.
func (l List) Field(limit int) string {
	for n := len(l.Addresses); n > 0; n-- {
		end := "\r\n"
		if l.Truncated || n < len(l.Addresses) {
			end = separator + omitted + end
		}
		size := len(name) + (n-1)*len(separator) + len(end)
		for _, a := range l.Addresses[:n] {
			size += len(a)
		}
		if size <= limit {
			return name + strings.Join(l.Addresses[:n], separator) + end
		}
	}
	return ""
}

// Parse decodes the value of the field.
func Parse(value string) (l List) {
	for a := range strings.SplitSeq(value, separator) {
		if a == omitted {
			l.Truncated = true
		} else if a != "" {
			l.Add(a)
		}
	}
	return l
}

// Cut splits a prefix around the field. If there is none, before is the whole prefix.
func Cut(prefix []byte) (before []byte, l List, after []byte) {
	start := 0
	for line := range bytes.Lines(prefix) {
		if value, ok := bytes.CutPrefix(line, []byte(name)); ok {
			return prefix[:start:start], Parse(strings.TrimSuffix(string(value), "\r\n")), prefix[start+len(line):]
		}
		start += len(line)
	}
	return slices.Clip(prefix), List{}, nil
}

// HasSeveral reports whether a prefix may have a list. It does not allocate.
func HasSeveral(prefix []byte) bool { return bytes.Contains(prefix, []byte(separator)) }

// Only returns the prefix that the copy would have if one of its addresses were the only recipient.
func Only(prefix []byte, address string) []byte {
	before, _, after := Cut(prefix)
	if bytes.HasSuffix(before, []byte("\nDelivered-To: "+address+"\r\n")) {
		return slices.Concat(before, after)
	}
	return slices.Concat(before, []byte(name+address+"\r\n"), after)
}

// First is like Only for the first address. It returns a prefix without a list unchanged.
func First(prefix []byte) []byte {
	if !HasSeveral(prefix) {
		return prefix
	}
	_, l, _ := Cut(prefix)
	if len(l.Addresses) == 0 {
		return prefix
	}
	return Only(prefix, l.Addresses[0])
}
