package directory

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/wire"
)

// AddDomainWithOptions is AddDomain for a domain that has options from the start. With two commands, a
// pending domain would get other domains' mail in between, or permanently if the second one failed.
type AddDomainWithOptions struct {
	Domain  AddDomain
	Options option.Set
}

func (AddDomainWithOptions) format() commandFormat { return commandFormat{version23, typeAddDomain} }

func (c AddDomainWithOptions) changes() dumpChange { return c.Domain.changes() }

func (c AddDomainWithOptions) encode(b []byte) []byte {
	return wire.AppendBytes(c.Domain.encode(b), c.Options.Encode())
}

func readAddDomainWithOptions(r *wire.Reader) AddDomainWithOptions {
	add := readAddDomain(r)
	options, err := option.Decode(r.Bytes())
	if err != nil {
		r.Fail("invalid options")
	}
	return AddDomainWithOptions{Domain: add, Options: options}
}

func (c AddDomainWithOptions) apply(s *State) (any, error) {
	return domainStore{s}.add(c.Domain, option.Set{}.With(c.Options))
}

// AddDomain adds a local domain together with its options, and ignores those with an empty text. It
// returns Exists, and changes no option, if the domain is already local.
func (o Options) AddDomain(ctx context.Context, domain string, texts map[string]string) error {
	s := o.Directory
	name, err := covey.ParseDomain(domain)
	if err != nil {
		return err
	}
	c := AddDomain{Name: s.state.canonicalDomain(name), Time: s.now()}
	// The time separates the domain's removed accounts from those of a previous owner, and is stored in seconds.
	last, err := s.state.listRetained("WHERE domain = ?||'' ORDER BY time DESC LIMIT 1", c.Name)
	if err != nil {
		return err
	}
	if len(last) > 0 && last[0].Removed.Unix() >= c.Time.Unix() {
		c.Time = last[0].Removed.Add(time.Second)
	}
	options := option.Set{}.With(option.NewSet(texts, s.now()))
	if options == nil {
		return s.submit(ctx, c)
	}
	if err := options.Check(); err != nil {
		return err
	}
	return s.submit(ctx, AddDomainWithOptions{Domain: c, Options: options})
}
