package domainremoval

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/queues"
)

const (
	leaving = "leaving.example"
	second  = "second.example" // its domain alias
	staying = "staying.example"
)

// A fixture is a Service with a real directory, and queues that the test fills.
type fixture struct {
	Service
	t     *testing.T
	last  directory.Account // on the last page of leaving's five accounts
	other directory.Account // in staying

	local       admin.QueueAnswer
	outbound    []admin.Outgoing
	outboundErr error
	changes     []admin.OutgoingRequest
}

func newFixture(t *testing.T) *fixture {
	pagesize.Set(t, 2)
	dir := directorytest.New(t)
	f := &fixture{t: t, other: directorytest.Add(t, dir, "ann@"+staying, "")}
	for _, local := range []string{"a", "b", "c", "d", "z"} {
		f.last = directorytest.Add(t, dir, local+"@"+leaving, "")
	}
	f.must(dir.AddDomain(t.Context(), second))
	f.must(dir.EditAlias(t.Context(), directory.EditAlias{Address: covey.Address{Domain: second}, Edit: directory.CreateAlias, Targets: []covey.Address{{Domain: leaving}}}))
	directorytest.Alias(t, dir, "info@"+leaving, "a@"+leaving)
	directorytest.Alias(t, dir, "sales@"+second, "a@"+leaving)
	f.Service = Service{
		Directory:     dir,
		Outbound:      func() queues.OutboundQueue { return queues.OutboundQueue{Shards: 1, Page: f.outboundPage} },
		LocalQueue:    func(context.Context, admin.QueueRequest) (admin.QueueAnswer, error) { return f.local, nil },
		InSource:      func(context.Context, covey.Address) bool { return true },
		SendsHostMail: func(directory.Account) bool { return false },
		UserRemove: func(ctx context.Context, name string) error {
			_, err := dir.RemoveAccount(ctx, directorytest.Address(t, name))
			return err
		},
		AliasRemove: func(ctx context.Context, name string) error {
			return dir.RemoveAlias(ctx, directorytest.Address(t, name))
		},
		DomainRemove: dir.RemoveDomain,
	}
	return f
}

func (f *fixture) outboundPage(_ context.Context, r admin.OutgoingRequest) (admin.OutgoingPage, error) {
	if r.Change != "" {
		f.changes = append(f.changes, r)
	}
	return admin.OutgoingPage{Messages: f.outbound}, f.outboundErr
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) remove(force bool) (ops.RemovedDomain, error) {
	return f.Remove(f.t.Context(), ops.DomainRemoval{Domain: leaving, Force: force})
}

// before runs fn before each removal of an account.
func (f *fixture) before(fn func(ctx context.Context, name string) error) {
	remove := f.UserRemove
	f.UserRemove = func(ctx context.Context, name string) error {
		if err := fn(ctx, name); err != nil {
			return err
		}
		return remove(ctx, name)
	}
}

// expectLeft checks the domains, with their numbers of accounts and aliases.
func (f *fixture) expectLeft(want string) {
	f.t.Helper()
	var left []string
	for _, d := range f.Directory.Domains() {
		left = append(left, fmt.Sprintf("%s %d %d", strings.TrimSuffix(d.Name, ".example"), d.Accounts, d.Aliases))
	}
	if got := strings.Join(left, ", "); got != want {
		f.t.Errorf("the directory has %q, want %q", got, want)
	}
}

func (f *fixture) expectError(err error, want ...string) {
	f.t.Helper()
	for _, text := range want {
		if err == nil || !strings.Contains(err.Error(), text) {
			f.t.Errorf("got %v, want an error with %q", err, text)
		}
	}
}

func localDelivery(from, to string, left int) admin.QueueAnswer {
	return admin.QueueAnswer{Total: 1, Deliveries: []admin.Queued{{Sender: from, Left: left, Recipients: []admin.QueuedRecipient{{Address: to}}}}}
}

func TestDependentsPreventRemoval(t *testing.T) {
	sync := func(f *fixture, x directory.External) {
		_, err := f.Directory.Sync(f.t.Context(), x)
		f.must(err)
	}
	copyMail := func(f *fixture, from, to directory.Account) {
		f.must(f.Directory.StartMailCopy(f.t.Context(), directory.MailCopy{From: from.ID, To: to.ID, Folder: "Old"}))
	}
	for _, c := range []struct {
		name, want string
		prepare    func(*fixture)
	}{
		{"external account", "the account zz@", func(f *fixture) {
			sync(f, directory.External{Address: covey.Address{Local: "zz", Domain: leaving}, Secret: "{PLAIN}correct horse"})
		}},
		{"external alias", "the alias zz@", func(f *fixture) {
			sync(f, directory.External{Address: covey.Address{Local: "zz", Domain: second}, Targets: []covey.Address{f.last.Address}})
		}},
		{"host mail", "host mail", func(f *fixture) {
			f.SendsHostMail = func(a directory.Account) bool { return a.ID == f.last.ID }
		}},
		{"source of a copy", "is in use", func(f *fixture) { copyMail(f, f.last, f.other) }},
		{"target of a copy", "is in use", func(f *fixture) { copyMail(f, f.other, f.last) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			c.prepare(f)
			before := f.Directory.Domains()
			_, err := f.remove(true)
			f.expectError(err, "nothing was removed", c.want)
			if after := f.Directory.Domains(); !errors.Is(err, covey.InUse) || !slices.Equal(before, after) {
				t.Errorf("%v changed %v to %v", err, before, after)
			}
		})
	}
}

func TestAccountThatLeftItsSourceIsRemoved(t *testing.T) {
	f := newFixture(t)
	_, err := f.Directory.Sync(t.Context(), directory.External{Address: covey.Address{Local: "zz", Domain: leaving}, Secret: "{PLAIN}correct horse"})
	f.must(err)
	f.InSource = func(context.Context, covey.Address) bool { return false }
	_, err = f.remove(false)
	f.must(err)
	f.expectLeft("staying 1 0")
}

func TestQueuedMailNeedsForce(t *testing.T) {
	const ann, uncertain = "ann@" + staying, "may be queued"
	for _, c := range []struct {
		name, want  string
		local       admin.QueueAnswer
		outboundErr error
	}{
		{name: "local sender", want: "local delivery", local: localDelivery("a@"+leaving, ann, 1)},
		{name: "sender in the domain alias", want: "local delivery", local: localDelivery("a@SECOND.example", ann, 1)},
		{name: "local recipient", want: "local delivery", local: localDelivery("", "a@"+leaving, 1)},
		{name: "truncated recipients", want: uncertain, local: localDelivery(ann, ann, 2)},
		{name: "truncated queue", want: uncertain, local: admin.QueueAnswer{Total: 1}},
		{name: "unavailable local queue", want: uncertain, local: admin.QueueAnswer{Silent: []covey.ShardID{1}}},
		{name: "unavailable outbound queue", want: uncertain, outboundErr: covey.Errorf(covey.Unavailable, "no leader")},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			f.local = c.local
			f.outboundErr = c.outboundErr
			_, err := f.remove(false)
			f.expectError(err, "nothing was removed", c.want)
			f.expectLeft("leaving 5 1, second 0 2, staying 1 0")
			if r, err := f.remove(true); err != nil || !r.Queued || r.Accounts != 5 || r.Aliases != 2 {
				t.Errorf("forced removal: %+v, %v", r, err)
			}
			f.expectLeft("staying 1 0")
		})
	}
}

func TestOtherDomainsLocalMailIsNoObstacle(t *testing.T) {
	f := newFixture(t)
	f.local = localDelivery("a@sub."+leaving, "ann@"+staying, 1)
	if r, err := f.remove(false); err != nil || r.Queued {
		t.Errorf("%+v, %v", r, err)
	}
}

// queueDuringRemoval makes the last account send a message after the first check of the queues.
func (f *fixture) queueDuringRemoval() {
	f.before(func(_ context.Context, name string) error {
		if name == f.last.Address.String() {
			f.outbound = []admin.Outgoing{{Shard: 1, Delivery: "late", Sender: name, Since: time.Now()}}
		}
		return nil
	})
}

func TestMailSentDuringRemovalKeepsDomain(t *testing.T) {
	f := newFixture(t)
	f.queueDuringRemoval()
	_, err := f.remove(false)
	f.expectError(err, "can be repeated", "delivery late")
	f.expectLeft("leaving 0 0, second 0 1, staying 1 0")
	f.outbound = nil
	_, err = f.remove(false)
	f.must(err)
	f.expectLeft("staying 1 0")
}

func TestForcedRemovalHoldsMailOfSuspendedDomain(t *testing.T) {
	f := newFixture(t)
	f.must(directory.Options{Directory: f.Directory}.ChangeDomain(t.Context(), leaving, map[string]string{option.Suspended: option.On}))
	f.queueDuringRemoval()
	_, err := f.remove(true)
	f.must(err)
	if len(f.changes) != 1 || f.changes[0].Change != admin.HoldOutgoing || !slices.Equal(f.changes[0].Domains, []string{leaving, second}) {
		t.Errorf("changes to the queue: %+v", f.changes)
	}
}

func TestInterruptedRemovalKeepsAliasesAndCanBeRepeated(t *testing.T) {
	f := newFixture(t)
	failure := covey.Errorf(covey.Unavailable, "no leader")
	f.before(func(_ context.Context, name string) error {
		if name == f.last.Address.String() {
			return failure
		}
		return nil
	})
	_, err := f.remove(false)
	f.expectError(err, "can be repeated")
	f.expectLeft("leaving 1 1, second 0 2, staying 1 0")
	failure = nil
	if r, err := f.remove(false); err != nil || r.Accounts != 1 || r.Aliases != 2 {
		t.Errorf("second removal: %+v, %v", r, err)
	}
	if _, err := f.remove(false); !errors.Is(err, covey.NotFound) {
		t.Errorf("third removal: %v", err)
	}
}

func TestNewAccountStopsRemoval(t *testing.T) {
	f := newFixture(t)
	f.before(func(ctx context.Context, name string) (err error) {
		if name == f.last.Address.String() {
			_, err = f.Directory.AddAccount(ctx, covey.Address{Local: "new", Domain: leaving}, "", directory.DefaultQuota)
		}
		return err
	})
	_, err := f.remove(false)
	f.expectError(err, "can be repeated")
	if (directory.Hosting{Directory: f.Directory}).Suspended(leaving) {
		t.Error("the removal has suspended the domain")
	}
	_, err = f.remove(false)
	f.must(err)
	f.expectLeft("staying 1 0")
}

func TestNoticesAboutDomainComeFirst(t *testing.T) {
	f := newFixture(t)
	f.before(func(ctx context.Context, name string) error {
		for i := range 5 {
			notice.Add(ctx, fmt.Sprint(name, i))
		}
		return nil
	})
	f.DomainRemove = func(ctx context.Context, name string) error {
		notice.Add(ctx, "forwards to "+name+" are broken")
		return f.Directory.RemoveDomain(ctx, name)
	}
	var notices []string
	_, err := f.Remove(notice.With(t.Context(), func(text string) { notices = append(notices, text) }), ops.DomainRemoval{Domain: leaving})
	f.must(err)
	if len(notices) < 3 || notices[1] != "forwards to "+leaving+" are broken" {
		t.Errorf("notices: %q", notices)
	}
}
