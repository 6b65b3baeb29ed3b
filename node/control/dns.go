package control

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/publicsuffix"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/publish"
)

// maxSources bounds what a node says of its addresses, in octets.
const maxSources = 4096

// domainDNS tells which records a domain needs, and what DNS has of them.
func (s *Server) domainDNS(ctx context.Context, r admin.DNSRequest) (a admin.DNSAnswer, err error) {
	a = admin.DNSAnswer{Records: []admin.DNSRecord{}, Notes: []string{}}
	if !s.cfg.Directory.Local(r.Domain) {
		return a, noDomain(r.Domain)
	}
	p := publish.Plan{Smarthost: s.cfg.Smarthost}
	if p.Domain, err = mx.ASCII(r.Domain); err != nil {
		return a, err
	}
	p.Hosts, a.Notes = s.hosts(ctx, a.Notes)
	for _, key := range s.cfg.Directory.Keys(r.Domain) {
		k, err := s.cfg.Keys.Open(key)
		if err != nil {
			a.Notes = append(a.Notes, fmt.Sprintf("key %s cannot be used: %v", key.Selector, err))
			continue
		}
		p.Keys = append(p.Keys, k)
	}
	if len(p.Keys) == 0 {
		a.Notes = append(a.Notes, "the domain has no DKIM key yet: it gets one within seconds, once all nodes run a version that signs mail")
	}
	if p.Smarthost != "" {
		a.Notes = append(a.Notes, fmt.Sprintf("mail leaves by %s: its provider says what the SPF record has to have for it, mostly include: and a name", p.Smarthost))
	}
	records := publish.Records(p)
	var todo []publish.Advice
	if r.Check {
		dns, err := s.cfg.Resolver()
		if err != nil {
			return a, err
		}
		todo = publish.Check(ctx, dns, p, records)
	}
	for i, is := range records {
		one := admin.DNSRecord{Purpose: string(is.Purpose), Name: is.Name, Type: is.Type, Data: is.Data}
		if r.Check {
			ok := todo[i].Text == ""
			one.OK, one.ToDo, one.Unknown = &ok, todo[i].Text, todo[i].Unknown
		}
		a.Records = append(a.Records, one)
	}
	return a, nil
}

func noDomain(name string) error {
	return covey.Errorf(covey.NotFound, "there is no domain %s: see `covey domain list`", name)
}

// hosts returns the nodes as others see them, in the order of their names, and notes what
// is not known of them.
func (s *Server) hosts(ctx context.Context, notes []string) ([]publish.Host, []string) {
	names, sources := s.hostnames(ctx), s.sources(ctx)
	var list []publish.Host
	for _, m := range s.cfg.Directory.Nodes() {
		name, addrs := strings.ToLower(names[m.ID]), sources[m.ID]
		if name == "" {
			notes = append(notes, unnamedNote(m, s.cfg.Links.OthersReach(m.ID)))
			continue
		}
		if !isPublicName(name) {
			notes = append(notes, fmt.Sprintf("node %s calls itself %s, which is not a public DNS name, so other servers cannot use it as an MX: set [node] hostname", m.ID, name))
		}
		if len(addrs) == 0 && s.cfg.Smarthost == "" {
			notes = append(notes, fmt.Sprintf("it is not known from which address %s sends: that needs a PTR record to this name, and an address record back", name))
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

// unnamedNote explains why the records of a node are missing.
func unnamedNote(m directory.Node, alive bool) string {
	switch {
	case alive && m.Level < directory.LevelKeys:
		return fmt.Sprintf("node %s runs an earlier version that does not report its host name, so its records are missing: run this command again after upgrading it", m.ID)
	case alive:
		return fmt.Sprintf("node %s did not respond in time, so its records are missing: run this command again", m.ID)
	}
	return fmt.Sprintf("node %s is away, so its records are missing: run this command again when it is back", m.ID)
}

// isPublicName reports whether a host name is below a top-level domain of the Internet, or below
// one that is reserved for tests and examples (RFC 2606).
func isPublicName(name string) bool {
	name = strings.TrimSuffix(name, ".")
	i := strings.LastIndexByte(name, '.')
	tld := name[i+1:]
	_, icann := publicsuffix.PublicSuffix(name)
	_, listed := publicsuffix.PublicSuffix("host." + tld) // name may be below a privately run suffix
	return i > 0 && tld != "arpa" && (icann || listed || tld == "test" || tld == "example")
}

// sources asks the members that are there from which addresses they send.
func (s *Server) sources(ctx context.Context) map[covey.NodeID][]netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	var mu sync.Mutex // guards all
	all := make(map[covey.NodeID][]netip.Addr)
	var asked sync.WaitGroup
	for _, m := range s.cfg.Directory.Nodes() {
		if m.ID == s.cfg.Folder.ID || m.Level < directory.LevelKeys || s.cfg.Links.KnownDead(m.ID) {
			continue
		}
		asked.Go(func() {
			b, err := s.cfg.Links.Call(ctx, m.ID, cluster.MethodSources)
			if err != nil || len(b) > maxSources {
				return // it is noted that they are not known
			}
			mu.Lock()
			defer mu.Unlock()
			all[m.ID] = parseAddrs(string(b))
		})
	}
	own := s.cfg.Sources(ctx)
	asked.Wait()
	all[s.cfg.Folder.ID] = own
	return all
}

// serveSources answers sources: addresses with blanks between.
func (s *Server) serveSources(ctx context.Context, _ covey.NodeID, _ []byte) ([]byte, error) {
	var b []byte
	for _, a := range s.cfg.Sources(ctx) {
		b = append(a.AppendTo(b), ' ')
	}
	return b, nil
}

// parseAddrs reads addresses with blanks between; what is none is left out.
func parseAddrs(text string) (list []netip.Addr) {
	for word := range strings.FieldsSeq(text) {
		if a, err := netip.ParseAddr(word); err == nil {
			list = append(list, a)
		}
	}
	return list
}
