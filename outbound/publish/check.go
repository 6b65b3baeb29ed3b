package publish

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/sign"
)

// A checker compares records with what DNS has.
type checker struct {
	dns  *mx.Resolver
	plan Plan
}

// Advice is what to do about a record, in words. It is empty where what DNS has will do,
// which need not be the same: others' SPF records may name our addresses in many ways.
type Advice struct {
	Text    string
	Unknown bool // DNS could not be asked: Text says why, and the record may be good
}

// Check returns an Advice for each record of a plan.
func Check(ctx context.Context, r *mx.Resolver, p Plan, records []Record) []Advice {
	c := &checker{dns: r, plan: p}
	list := make([]Advice, len(records))
	for i, r := range records {
		text, err := c.check(ctx, r)
		if err != nil {
			text = "DNS could not be asked, try again later: " + reason(err)
		}
		list[i] = Advice{text, err != nil}
	}
	return list
}

// reason returns the first line of why DNS could not be asked, of which there is one for
// each try, without the name that was asked for.
func reason(err error) string {
	var e *mx.Error
	if errors.As(err, &e) && e.Err != nil {
		err = e.Err
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	return first
}

func (c *checker) check(ctx context.Context, r Record) (string, error) {
	switch r.Purpose {
	case MX:
		return c.mx(ctx, r)
	case Address:
		return c.address(ctx, r)
	case SPF:
		return c.sender(ctx)
	case DKIM:
		return c.key(ctx, r)
	case DMARC:
		return c.policy(ctx)
	}
	return c.reverse(ctx, r)
}

// mx accepts MX hosts of other names that have an address of the host.
func (c *checker) mx(ctx context.Context, r Record) (string, error) {
	names, err := c.dns.MX(ctx, r.Name)
	switch {
	case err != nil:
		return "", err
	case len(names) == 0:
		return "there is no MX record: publish this one, or no mail comes", nil
	case slices.Contains(names, strings.ToLower(r.host.Name)):
		return c.reachable(ctx, r.host)
	}
	for _, name := range names[:min(len(names), maxLookups)] {
		if name == "" {
			return "the MX record says that the domain takes no mail: replace it by this one", nil
		}
		addrs, err := c.dns.Addrs(ctx, name)
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(r.host.Addrs, func(a netip.Addr) bool { return slices.Contains(addrs, a) }) {
			return "", nil
		}
	}
	return fmt.Sprintf("mail goes to %s and not to this host: publish this record too, and remove what is not to take mail any more", strings.Join(names, ", ")), nil
}

// reachable looks for any address of a host whose own are not known, and which therefore has
// no address record in the plan.
func (c *checker) reachable(ctx context.Context, h Host) (string, error) {
	if len(h.Addrs) > 0 {
		return "", nil
	}
	addrs, err := c.dns.Addrs(ctx, h.Name)
	if err != nil || len(addrs) > 0 {
		return "", err
	}
	return fmt.Sprintf("mail is to go to %s, which leads nowhere: publish an address record of that name", h.Name), nil
}

func (c *checker) address(ctx context.Context, r Record) (string, error) {
	addrs, err := c.dns.Addrs(ctx, r.Name)
	switch {
	case err != nil:
		return "", err
	case slices.Contains(addrs, r.addr):
		return "", nil
	case len(addrs) == 0:
		return "the host's name leads nowhere: publish this record", nil
	}
	return fmt.Sprintf("the name leads to %s alone: publish this record too; if the host is not at %s any more, remove that", join(addrs), addrs[0]), nil
}

// texts returns the text records of a name that begin with a version.
func (c *checker) texts(ctx context.Context, name, version string) ([]string, error) {
	list, err := c.dns.TXT(ctx, name)
	return slices.DeleteFunc(list, func(s string) bool {
		rest, ok := strings.CutPrefix(strings.ToLower(s), strings.ToLower(version))
		return !ok || rest != "" && rest[0] != ' ' && rest[0] != ';'
	}), err
}

// sender looks whether the SPF record lets all hosts send.
func (c *checker) sender(ctx context.Context) (string, error) {
	list, err := c.texts(ctx, c.plan.Domain, "v=spf1")
	switch {
	case err != nil:
		return "", err
	case len(list) == 0:
		return "there is no SPF record: publish this one", nil
	case len(list) > 1:
		return "there are several SPF records, and others heed none then: make one of them", nil
	}
	var addrs, missing []netip.Addr
	for _, h := range c.plan.Hosts {
		addrs = append(addrs, h.Addrs...)
	}
	if c.plan.Smarthost != "" || len(addrs) == 0 {
		addrs = []netip.Addr{{}} // the sending address is unknown, so any term may be reached
	}
	for _, a := range addrs {
		ok, err := (&evaluation{checker: c, addr: a}).allows(ctx, c.plan.Domain)
		if lookup := (*mx.Error)(nil); errors.As(err, &lookup) && lookup.Temporary() {
			return "", err
		}
		if err != nil {
			return fmt.Sprintf("receivers cannot evaluate the SPF record (permerror): %v", err), nil
		}
		if !ok && a.IsValid() {
			missing = append(missing, a)
		}
	}
	if record := strings.ToLower(list[0]); c.plan.Smarthost != "" && !strings.Contains(record, "include:") && !strings.Contains(record, "redirect=") {
		return fmt.Sprintf("mail leaves by %s: add to the record the include: that its provider names", c.plan.Smarthost), nil
	}
	if len(missing) == 0 {
		return "", nil
	}
	return fmt.Sprintf("the record does not let %s send: it is %q; add what this one has for them, in front of its end", join(missing), list[0]), nil
}

// key compares the public halves.
func (c *checker) key(ctx context.Context, r Record) (string, error) {
	list, err := c.dns.TXT(ctx, r.Name)
	switch {
	case err != nil:
		return "", err
	case len(list) == 0:
		return "the key is not published: publish this record", nil
	case len(list) > 1:
		return "there are several records of this name: keep this one alone", nil
	case tag(list[0], "p") != tag(r.text, "p"):
		return "another key is published under this name, and signatures fail: replace the record by this one", nil
	}
	return "", nil
}

// Published reports whether DNS has the record of a key.
func Published(ctx context.Context, r *mx.Resolver, k *sign.Signer) (bool, error) {
	name, parts, err := k.Record()
	if err != nil {
		return false, err
	}
	advice, err := (&checker{dns: r}).key(ctx, text(DKIM, name, parts...))
	return advice == "" && err == nil, err
}

// tag returns the value of a tag in a list of them, as DKIM has it, without blanks.
func tag(list, name string) string {
	for t := range strings.SplitSeq(list, ";") {
		if key, value, ok := strings.Cut(t, "="); ok && strings.TrimSpace(key) == name {
			return strings.Join(strings.Fields(value), "")
		}
	}
	return ""
}

// policy looks for a DMARC record, also one of a domain above, which holds as well.
func (c *checker) policy(ctx context.Context) (string, error) {
	const most = 8 // RFC 9989 section 4.10
	for domain, n := c.plan.Domain, 0; domain != "" && n < most; n++ {
		list, err := c.texts(ctx, "_dmarc."+domain, "v=DMARC1")
		if err != nil {
			return "", err
		}
		if len(list) > 1 {
			return fmt.Sprintf("there are several DMARC records of %s, and others heed none then: keep one", domain), nil
		}
		if len(list) == 1 {
			return "", nil
		}
		_, domain, _ = strings.Cut(domain, ".")
	}
	return "there is no DMARC record: publish this one; large providers ask for it", nil
}

// reverse accepts any name of an address that leads back to it.
func (c *checker) reverse(ctx context.Context, r Record) (string, error) {
	names, err := c.dns.PTR(ctx, r.addr)
	if err != nil {
		return "", err
	}
	for _, name := range names[:min(len(names), maxLookups)] {
		addrs, err := c.dns.Addrs(ctx, name)
		if err != nil {
			return "", err
		}
		if slices.Contains(addrs, r.addr) {
			return "", nil
		}
	}
	const whose = "whoever gives the machine its address sets it, mostly in their web pages"
	if len(names) == 0 {
		return fmt.Sprintf("%s has no PTR record, and many servers refuse its mail: %s", r.addr, whose), nil
	}
	return fmt.Sprintf("the PTR record of %s is %s, which does not lead back: it should be %s; %s", r.addr, strings.Join(names, ", "), r.host.Name, whose), nil
}

func join(addrs []netip.Addr) string {
	list := make([]string, len(addrs))
	for i, a := range addrs {
		list[i] = a.String()
	}
	return strings.Join(list, ", ")
}
