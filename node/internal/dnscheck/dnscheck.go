// Package dnscheck derives the DNS records and the MTA-STS policy of a cluster from what its nodes
// report, and compares the records with the published ones. Package publish has the rules for each
// record. Package control decides who may see the results.
package dnscheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/hostname"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/keys"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/publish"
)

// maxSources limits the size of a node's list of source addresses, in bytes.
const maxSources = 4096

// A Config holds the dependencies of a Checker. All fields except Smarthost are required.
type Config struct {
	Self      covey.NodeID
	Links     *cluster.Links
	Peers     *peers.Client
	Directory *directory.Service
	Keys      *keys.Keeper
	Listening func() []admin.Listen
	Endpoint  func() Endpoint
	Sources   func(context.Context) []netip.Addr // source addresses of outbound mail
	Resolver  func() (*mx.Resolver, error)       // returns a resolver with an empty cache
	Smarthost string
}

// A Checker lists and checks the DNS records of local domains. It is safe for concurrent use.
type Checker struct {
	cfg    Config
	cache  reportCache
	policy policyNames
}

// New returns a Checker and registers its handlers for requests from other nodes.
func New(cfg Config) *Checker {
	c := &Checker{cfg: cfg}
	cfg.Links.Handle(cluster.MethodSources, c.serveSources)
	cfg.Links.Handle(cluster.MethodEndpoint, c.serveEndpoint)
	return c
}

// Records returns the DNS records that a local domain needs. With r.Check, it also compares them with
// the published records, and caches the result for Reports.
func (c *Checker) Records(ctx context.Context, r admin.DNSRequest) (a admin.DNSAnswer, err error) {
	a = admin.DNSAnswer{Records: []admin.DNSRecord{}, Notes: []string{}}
	settings := directory.MailSettings{Directory: c.cfg.Directory}
	p := publish.Plan{Smarthost: c.cfg.Smarthost, MXNames: settings.MXHostnames(), SPFInclude: settings.SPFInclude()}
	routes := c.cfg.Directory.Routes()
	if route, ok := routes.ForDomain(routing.Sender, cmp.Or(c.cfg.Directory.AliasOf(r.Domain), r.Domain)); ok {
		p.Smarthost = route.Hop.Host
	}
	if route, ok := routes.ForEnvelope(r.Domain, c.cfg.Directory.AliasOf); ok {
		p.Smarthost = route.Hop.Host
	}
	if routes.Has(routing.Recipient) {
		a.Notes = append(a.Notes, smarthostNote+"other servers for some recipients: if they pass it on to the Internet, add them to the SPF record")
	}
	if route, ok := routes.ForDomain(routing.Split, r.Domain); ok {
		a.Notes = append(a.Notes, smarthostNote+route.Hop.Host+" for accounts that have not moved: keep that server in the SPF record")
	}
	if p.Domain, err = mx.ASCII(r.Domain); err != nil {
		return a, err
	}
	var dns *mx.Resolver
	if r.Check {
		if dns, err = c.cfg.Resolver(); err != nil {
			return a, err
		}
	}
	p.Hosts, a.Notes = c.hosts(ctx, dns, a.Notes)
	a.Notes = append(a.Notes, mxNameNotes(ctx, dns, p)...)
	for _, key := range c.cfg.Directory.Keys(r.Domain) {
		k, err := c.cfg.Keys.Open(key)
		if err != nil {
			a.Notes = append(a.Notes, fmt.Sprintf("key %s cannot be used: %v", key.Selector, err))
			continue
		}
		p.Keys = append(p.Keys, k)
	}
	if len(p.Keys) == 0 {
		a.Notes = append(a.Notes, noKeyNote)
	}
	if p.Smarthost != "" {
		a.Notes = append(a.Notes, smarthostNote+p.Smarthost+": ask its provider what to add to the SPF record, usually an include: term")
	}
	p.Services, a.Notes = c.services(ctx, a.Notes)
	records := publish.Records(p)
	required := len(records)
	records = append(records, publish.Optional(p)...)
	var advice []publish.Advice
	if r.Check {
		advice = publish.Check(ctx, dns, p, records)
	}
	for i, record := range records {
		out := admin.DNSRecord{Purpose: string(record.Purpose), Name: record.Name, Type: record.Type, Data: record.Data}
		if r.Check {
			ok := advice[i].Text == ""
			out.OK, out.ToDo, out.Unknown, out.NoAddress = &ok, advice[i].Text, advice[i].Unknown, advice[i].NoAddress
			if !out.Unknown || out.NoAddress { // the check has filled the cache
				out.Found = publish.Found(ctx, dns, record)
			}
		}
		if i < required {
			a.Records = append(a.Records, out)
		} else {
			a.Optional = append(a.Optional, out)
		}
	}
	if r.Check && (directory.Hosting{Directory: c.cfg.Directory}).Pending(r.Domain) {
		a.Activation = activation(ctx, dns, p, a.Records)
	}
	if r.Check && !errors.Is(ctx.Err(), context.Canceled) {
		c.cache.store(c.cfg.Directory.DomainName(r.Domain), a)
	}
	return a, nil
}

// Notes that every admin may see. The others can name nodes or quote internal errors.
const (
	noKeyNote     = "the domain has no DKIM key yet: one is created automatically once all nodes run a version that supports DKIM"
	smarthostNote = "outbound mail is relayed through "
	operatorNote  = "some records may be missing or incorrect because of the servers' state or configuration: ask an operator"
)

// WithoutNodeDetails returns a copy of a without the notes about nodes, and without the errors of
// lookups, which name the node's resolver.
func WithoutNodeDetails(a admin.DNSAnswer) admin.DNSAnswer {
	a.Notes = slices.DeleteFunc(slices.Clone(a.Notes), isMXNameNote) // they do not mean that the domain's records are wrong
	notes := slices.DeleteFunc(slices.Clone(a.Notes), func(note string) bool { return note != noKeyNote && !strings.HasPrefix(note, smarthostNote) })
	if len(notes) < len(a.Notes) {
		notes = append(notes, operatorNote)
	}
	a.Notes, a.Records, a.Optional = notes, slices.Clone(a.Records), slices.Clone(a.Optional)
	for _, list := range [][]admin.DNSRecord{a.Records, a.Optional} {
		for i := range list {
			if list[i].NoAddress {
				list[i].ToDo = "could not be checked, because Covey cannot determine the public IP address of a mail server"
			} else if list[i].Unknown {
				list[i].ToDo = "DNS lookup failed, try again later"
			}
		}
	}
	return a
}

// hosts returns the nodes' public host names and IP addresses, sorted by name. It appends a note
// for each name or address that is missing or unsuitable. If dns is not nil, the notes say what
// a name resolves to.
func (c *Checker) hosts(ctx context.Context, dns *mx.Resolver, notes []string) ([]publish.Host, []string) {
	names, sources := c.cfg.Peers.Hostnames(ctx), c.sources(ctx)
	var list []publish.Host
	for _, m := range c.cfg.Directory.Nodes() {
		name, addrs := strings.ToLower(names[m.ID]), sources[m.ID]
		if name == "" {
			notes = append(notes, unnamedNote(m, c.cfg.Links.OthersReach(m.ID)))
			continue
		}
		if !hostname.IsPublic(name) {
			notes = append(notes, fmt.Sprintf("node %s has the host name %s, which is not a public DNS name, so other servers cannot use it as an MX: set --hostname or [node] hostname", m.ID, name))
		}
		if len(addrs) == 0 && c.cfg.Smarthost == "" {
			notes = append(notes, noAddressNote(ctx, dns, name))
		}
		if i := slices.IndexFunc(list, func(h publish.Host) bool { return h.Name == name }); i >= 0 {
			list[i].Addrs = append(list[i].Addrs, addrs...)
			continue
		}
		list = append(list, publish.Host{Name: name, Addrs: addrs})
	}
	slices.SortFunc(list, func(a, b publish.Host) int { return strings.Compare(a.Name, b.Name) })
	return list, notes
}

// noAddressNote explains what to do about a host whose public address is unknown. dns may be nil.
func noAddressNote(ctx context.Context, dns *mx.Resolver, name string) string {
	why := "Covey cannot determine the public IP address of " + name
	if dns != nil {
		if addrs, err := dns.Addrs(ctx, name); err == nil {
			why = publish.WhyNoAddress(name, addrs)
		}
	}
	return why + ". The name must resolve to that address, not to a private one, on the node's resolver too. Also ask your provider for a matching PTR record"
}

// unnamedNote explains why the records of a node are missing.
func unnamedNote(m directory.Node, alive bool) string {
	switch {
	case alive && !feature.HostNameReports.On(m.Level):
		return fmt.Sprintf("node %s runs an earlier version that does not report its host name, so its records are missing: run this command again after upgrading it", m.ID)
	case alive:
		return fmt.Sprintf("node %s did not respond in time, so its records are missing: run this command again", m.ID)
	}
	return fmt.Sprintf("node %s is down, so its records are missing: run this command again when it is back", m.ID)
}

// sources queries the live members for the addresses that they send mail from.
func (c *Checker) sources(ctx context.Context) map[covey.NodeID][]netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	all, _ := peers.QueryAll(c.cfg.Peers, func(m directory.Node) ([]netip.Addr, error) { // hosts reports missing addresses in a note
		if m.ID == c.cfg.Self {
			return c.cfg.Sources(ctx), nil
		}
		if !feature.HostNameReports.On(m.Level) || c.cfg.Links.KnownDead(m.ID) {
			return nil, peers.ErrSkipped
		}
		b, err := c.cfg.Links.Call(ctx, m.ID, cluster.MethodSources)
		if err != nil || len(b) > maxSources {
			return nil, err
		}
		return parseAddrs(string(b)), nil
	})
	return all
}

// serveSources returns this node's source addresses, separated by spaces.
func (c *Checker) serveSources(ctx context.Context, _ covey.NodeID, _ []byte) ([]byte, error) {
	var b []byte
	for _, a := range c.cfg.Sources(ctx) {
		b = append(a.AppendTo(b), ' ')
	}
	return b, nil
}

// parseAddrs parses space-separated IP addresses and skips invalid ones.
func parseAddrs(text string) (list []netip.Addr) {
	for word := range strings.FieldsSeq(text) {
		if a, err := netip.ParseAddr(word); err == nil {
			list = append(list, a)
		}
	}
	return list
}
