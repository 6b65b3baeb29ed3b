package directory_test

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

// A domain in Unicode and its xn-- form are one, whichever an operator typed and a
// sender writes, and whichever an earlier release stored.
func TestDomainInEitherForm(t *testing.T) {
	const full, plain = "böler.test", "xn--bler-5qa.test"
	for name, add := range map[string]func(*directory.Service, *directorytest.Proposer) error{
		full:  func(s *directory.Service, _ *directorytest.Proposer) error { return s.AddDomain(t.Context(), full) },
		plain: func(s *directory.Service, _ *directorytest.Proposer) error { return s.AddDomain(t.Context(), plain) },
		full + " as stored before": func(_ *directory.Service, p *directorytest.Proposer) error {
			_, err := p.Propose(t.Context(), covey.DirectoryShard, directory.Encode(directory.AddDomain{Name: full}))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, p := directorytest.Open(t)
			before := len(s.Domains())
			if err := add(s, p); err != nil {
				t.Fatal(err)
			}
			if _, err := s.AddAccount(t.Context(), covey.Address{Local: "post", Domain: full}, "", directory.DefaultQuota); err != nil {
				t.Fatal(err)
			}
			if err := s.AddAlias(t.Context(), covey.Address{Domain: plain}, covey.Address{Local: "post", Domain: full}); err != nil {
				t.Fatal(err)
			}
			for _, domain := range []string{full, plain, "BÖLER.test"} {
				for _, local := range []string{"post", "anybody"} {
					list, err := s.Resolve(t.Context(), covey.Address{Local: local, Domain: domain})
					if err != nil || len(list) != 1 {
						t.Errorf("%s@%s leads to %v, %v", local, domain, names(list), err)
					}
				}
				if _, err := s.Credentials(t.Context(), covey.Address{Local: "Post", Domain: domain}); err != nil {
					t.Errorf("log-in as post@%s: %v", domain, err)
				}
				if !s.Local(domain) {
					t.Errorf("%s is not local", domain)
				}
			}
			if n := len(s.Domains()); n != before+1 {
				t.Errorf("%d domains more, want 1", n-before)
			}
		})
	}
}
