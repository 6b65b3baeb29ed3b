package filter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// people are accounts by their addresses; "team" leads to several.
type people map[string][]directory.Account

func (p people) Resolve(_ context.Context, a covey.Address) ([]directory.Account, error) {
	base, _ := a.Base()
	switch list, ok := p[strings.ToLower(base.Local)]; {
	case a.Domain != "example.org":
		return nil, covey.Errorf(covey.Denied, "%s is elsewhere", a)
	case ok:
		return list, nil
	}
	return nil, covey.Errorf(covey.NotFound, "no %s", a)
}

func (p people) ByID(_ context.Context, id covey.AccountID) (directory.Account, error) {
	for _, list := range p {
		if list[0].ID == id {
			return list[0], nil
		}
	}
	return directory.Account{}, covey.Errorf(covey.NotFound, "account %d", id)
}

func (people) Local(domain string) bool { return domain == "example.org" }

func (people) Info(covey.AccountID) ([]directory.Field, error) {
	return []directory.Field{{Key: directory.InfoName, Value: "Alice Müller"}}, nil
}

// A house is two shards, with alice in the first and bob in the second.
type house struct {
	t      testing.TB
	c      *mailboxtest.Cluster
	people people
	sorter *Sorter
	mail   *delivery.Service
}

func newHouse(t testing.TB) *house {
	c := mailboxtest.New(t, 2)
	one := func(id covey.AccountID, shard covey.ShardID, name string) directory.Account {
		return directory.Account{ID: id, Shard: shard, Address: covey.Address{Local: name, Domain: "example.org"}}
	}
	alice, bob := one(1, 1, "alice"), one(2, 2, "bob")
	h := &house{t: t, c: c, people: people{"alice": {alice}, "bob": {bob}, "team": {alice, bob}}, sorter: NewSorter(SorterConfig{Local: c.Local})}
	h.mail = delivery.New(delivery.Config{
		Directory: h.people, Mailboxes: c.Service, Shards: c, Now: c.Now, Node: 1, Boot: 1, Outgoing: &delivery.OutgoingConfig{
			Supported: func() bool { return true }, Holds: func() bool { return true }, Lifetime: time.Hour, HourlyRecipients: 4,
			Key: func(domain string) string { return domain }, Ready: func(covey.ShardID) {},
		},
	})
	return h
}

// wants stores what alice wants.
func (h *house) wants(set rules.Set, vacation rules.Vacation) {
	h.t.Helper()
	f, err := set.Encode()
	v, verr := vacation.Encode()
	if err = errors.Join(err, verr); err != nil {
		h.t.Fatal(err)
	}
	err = h.c.Service.Account(1, 1, 0).PutRecords(h.t.Context(),
		storage.RecordChange{Kind: storage.FilterRecord, Key: rules.FiltersKey, Value: f},
		storage.RecordChange{Kind: storage.FilterRecord, Key: rules.VacationKey, Value: v})
	if err != nil {
		h.t.Fatal(err)
	}
}

// command returns a Deliver to alice and to somebody without filters, as a front end makes it.
func (h *house) command(sender, text string) storage.Deliver {
	h.t.Helper()
	summary, err := message.Parse(strings.NewReader(text))
	if err != nil {
		h.t.Fatal(err)
	}
	prefix := []byte("Return-Path: <" + sender + ">\r\nDelivered-To: alice@example.org\r\n")
	return storage.Deliver{
		ID: covey.DeliveryID{Node: 7, Boot: 1, Seq: uint64(h.c.Now().Unix())}, Time: h.c.Now(), Summary: summary.Encode(), Heading: summary.Heading.Encode(),
		Recipients: []storage.Recipient{{Account: 9, Mailbox: storage.Inbox}, {Account: 1, Mailbox: storage.Inbox, Prefix: prefix}},
		Body:       storage.Body{Inline: []byte(text), Size: int64(len(text))},
	}
}

// sorted returns a command as the leader of shard 1 proposes it.
func (h *house) sorted(c storage.Deliver) storage.Deliver {
	h.t.Helper()
	out, err := storage.Decode(h.sorter.Sort(1, storage.Encode(c)))
	if err != nil {
		h.t.Fatal(err)
	}
	return out.(storage.Deliver)
}

// comes delivers a message.
func (h *house) comes(sender, text string) {
	h.t.Helper()
	if _, err := h.c.Propose(h.t.Context(), 1, h.sorted(h.command(sender, text))); err != nil {
		h.t.Fatal(err)
	}
}

func replier(h *house) *Replier {
	return NewReplier(ReplierConfig{
		Local: h.c.Local, Mailboxes: h.c.Service, Directory: h.people, Send: h.mail.Answer, Hostname: "mail.example.org", Now: h.c.Now,
	})
}

// pass runs a Replier once on shard 1, and returns its last error.
func (h *house) pass(p *Replier) (last error) {
	p.Lead(1, 1)
	cfg := p.walkConfig()
	cfg.Backoff = func(_ walk.Key, err error, _ int) time.Duration {
		last = err
		return 0
	}
	walk.New(cfg).Once(h.t.Context())
	return last
}

// replies has a Replier send what is owed, and returns who got a reply so far: on other servers,
// and in bob's Inbox.
func (h *house) replies(p *Replier) (all []string) {
	h.t.Helper()
	if err := h.pass(p); err != nil {
		h.t.Error(err)
	}
	r, err := h.c.Local(1)
	if err != nil {
		h.t.Fatal(err)
	}
	list, err := r.OutgoingAfter(0, 100)
	if err != nil {
		h.t.Fatal(err)
	}
	for _, m := range list {
		for _, to := range m.Recipients {
			all = append(all, fmt.Sprintf("<%s> to %s", m.Sender, to.Address))
		}
	}
	v, err := h.c.Service.Account(2, 2, 0).Open(h.t.Context(), storage.Inbox)
	if err != nil {
		h.t.Fatal(err)
	}
	defer v.Close()
	for range v.Len() {
		all = append(all, "bob")
	}
	return all
}

const hello = "From: Carol <carol@example.net>\r\nTo: alice@example.org\r\nSubject: Hello\r\nMessage-ID: <1@example.net>\r\n\r\nhello\r\n"

func TestSort(t *testing.T) {
	h := newHouse(t)
	plain := h.command("carol@example.net", hello)
	if got := h.sorter.Sort(1, storage.Encode(plain)); !slices.Equal(got, storage.Encode(plain)) {
		t.Error("without filters the command is another")
	}
	h.wants(rules.Set{{When: []rules.Condition{{Part: rules.From, Text: "carol"}}, Folder: "Junk", Star: true}}, rules.Vacation{})
	got := h.sorted(plain)
	want := plain
	want.Recipients = slices.Clone(plain.Recipients)
	want.Recipients[1].Mailbox = "Junk"
	want.Filed = []storage.Filed{{Recipient: 1, Flags: covey.Flagged}}
	got.Body.Sum = 0
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("filtered (-want +got):\n%s", d)
	}
	again := plain
	again.Recipients = slices.Clone(plain.Recipients)
	again.Recipients[1].Mailbox = "Sent" // by who sent it there
	if got := h.sorted(again); got.Recipients[1].Mailbox != "Sent" || got.Filed != nil {
		t.Errorf("mail for another folder: %+v", got)
	}
	other := storage.Encode(storage.Confirm{IDs: []covey.DeliveryID{plain.ID}})
	if got := h.sorter.Sort(1, other); !slices.Equal(got, other) {
		t.Error("another command is changed")
	}
	h.sorter.cfg.Supported = func() bool { return false }
	if got := h.sorted(plain); got.Filed != nil || got.Recipients[1].Mailbox != storage.Inbox {
		t.Errorf("while there are old nodes: %+v", got)
	}
}

// What cannot be read is left out, and the message comes.
func TestSortSurvivesNonsense(t *testing.T) {
	h := newHouse(t)
	h.wants(rules.Set{{When: []rules.Condition{{Part: rules.From, Text: "carol"}}, Folder: "Junk"}}, rules.Vacation{})
	decodeErr := storage.RecordChange{Kind: storage.FilterRecord, Key: rules.VacationKey, Value: []byte{99}}
	if err := h.c.Service.Account(1, 1, 0).PutRecords(t.Context(), decodeErr); err != nil {
		t.Fatal(err)
	}
	c := h.command("carol@example.net", hello)
	if got := h.sorted(c); got.Recipients[1].Mailbox != "Junk" {
		t.Errorf("the filters that can be read are not applied: %+v", got.Recipients)
	}
	decodeErr.Key = rules.FiltersKey
	if err := h.c.Service.Account(1, 1, 0).PutRecords(t.Context(), decodeErr); err != nil {
		t.Fatal(err)
	}
	if got := h.sorted(c); got.Recipients[1].Mailbox != storage.Inbox {
		t.Errorf("without filters that can be read: %+v", got.Recipients)
	}
	c.Summary = []byte("nonsense")
	if got := h.sorted(c); got.Recipients[1].Mailbox != storage.Inbox {
		t.Errorf("with a summary that cannot be read: %+v", got.Recipients)
	}
}

// A sender gets one reply a week, whoever leads the shard and however often it is tried.
func TestReplyOnce(t *testing.T) {
	h := newHouse(t)
	h.wants(nil, rules.Vacation{On: true, Text: "Away."})
	first, second := replier(h), replier(h)
	h.comes("carol@example.net", hello)
	h.comes("Carol@Example.net", hello)

	// The reply is sent, and the leader dies before it has said so.
	h.c.Fail(func(_ covey.ShardID, c storage.Command) error {
		if _, ok := c.(storage.ChangeRecords); ok {
			return covey.Errorf(covey.Unavailable, "no leader")
		}
		return nil
	})
	if err := h.pass(first); !errors.Is(err, covey.Unavailable) {
		t.Errorf("error %v", err)
	}
	h.c.Fail(nil)
	want := []string{"<> to carol@example.net"}
	for _, p := range []*Replier{second, first} {
		if d := cmp.Diff(want, h.replies(p)); d != "" {
			t.Errorf("replies (-want +got):\n%s", d)
		}
	}
	h.comes("carol@example.net", hello)
	if d := cmp.Diff(want, h.replies(first)); d != "" {
		t.Errorf("within the week (-want +got):\n%s", d)
	}
	h.c.Advance(rules.Silence)
	h.comes("carol@example.net", hello)
	if d := cmp.Diff([]string{want[0], want[0]}, h.replies(first)); d != "" {
		t.Errorf("after the week (-want +got):\n%s", d)
	}
}

// However many replies are owed to a shard that is away, others get theirs; and so does that shard when
// it is back.
func TestShardAwayHoldsUpNobodyElse(t *testing.T) {
	h := newHouse(t)
	h.wants(nil, rules.Vacation{On: true, Text: "Away."})
	p := replier(h)
	h.replies(p) // so that bob has an Inbox to look into
	for i := range 1050 {
		name := fmt.Sprintf("a%04d", i) // before carol
		h.people[name] = []directory.Account{{ID: covey.AccountID(100 + i), Shard: 2, Address: covey.Address{Local: name, Domain: "example.org"}}}
		h.comes(name+"@example.org", hello)
	}
	h.comes("carol@example.net", hello)
	tries := 0
	h.c.Fail(func(id covey.ShardID, _ storage.Command) error {
		if id == 1 {
			return nil
		}
		tries++
		return covey.Errorf(covey.Unavailable, "no leader")
	})
	h.replies(p)
	if d := cmp.Diff([]string{"<> to carol@example.net"}, h.replies(p)); d != "" || tries != 1 {
		t.Errorf("after %d tries, want 1 (-want +got):\n%s", tries, d)
	}
	h.c.Fail(nil)
	h.c.Advance(retryDelay)
	h.replies(p)
	h.replies(p)
	if r, err := h.c.Local(1); err != nil {
		t.Error(err)
	} else if list, err := r.Owed(0, "", 1); len(list) > 0 || err != nil {
		t.Errorf("still owed: %+v, %v", list, err)
	}
}

// A reply is signed for the domain that it is from, be that another than the account's: DMARC
// asks for it.
func TestReplyIsSigned(t *testing.T) {
	h := newHouse(t)
	err := h.mail.Answer(t.Context(), delivery.Answer{
		Account: h.people["alice"][0], To: covey.Address{Local: "carol", Domain: "example.net"}, Text: []byte("From: alice@example.com\r\n\r\nAway.\r\n"),
	})
	if err != nil {
		t.Fatal(err)
	}
	r, err := h.c.Local(1)
	if err != nil {
		t.Fatal(err)
	}
	if list, err := r.OutgoingAfter(0, 1); err != nil || len(list) != 1 || list[0].Key != "example.com" {
		t.Errorf("leaving: %+v, %v; want it signed for example.com", list, err)
	}
}

// A domain in another script is written so that servers without SMTPUTF8 take the reply.
func TestReplyToOtherScript(t *testing.T) {
	h := newHouse(t)
	h.wants(nil, rules.Vacation{On: true, Text: "Away."})
	h.comes("carol@bücher.example", hello)
	if d := cmp.Diff([]string{"<> to carol@xn--bcher-kva.example"}, h.replies(replier(h))); d != "" {
		t.Errorf("replies (-want +got):\n%s", d)
	}
	r, err := h.c.Local(1)
	if err != nil {
		t.Fatal(err)
	}
	if list, err := r.OutgoingAfter(0, 1); err != nil || len(list) != 1 || list[0].UTF8 {
		t.Errorf("leaving: %+v, %v; want it without SMTPUTF8", list, err)
	}
}

// However many strangers write, somebody who is away can still write to other servers.
func TestRepliesLeaveAllowance(t *testing.T) {
	h := newHouse(t)
	h.wants(nil, rules.Vacation{On: true, Text: "Away."})
	for i := range 5 {
		h.c.Advance(time.Second)
		h.comes(fmt.Sprintf("stranger%d@example.net", i), hello)
	}
	if got := h.replies(replier(h)); len(got) != 2 {
		t.Errorf("replies %q, want two", got)
	}
	if _, err := h.mail.Outside(1, covey.Address{Local: "carol", Domain: "example.net"}, 1); err != nil {
		t.Errorf("alice cannot write to two more: %v", err)
	}
}

func TestWhoGetsReplies(t *testing.T) {
	for name, c := range map[string]struct {
		sender, text string
		want         []string
	}{
		"a user here":     {"bob@example.org", hello, []string{"bob"}},
		"a group here":    {"team@example.org", hello, nil},
		"nobody":          {"", hello, nil},
		"a list":          {"carol@example.net", "List-Id: <x>\r\n" + hello, nil},
		"by its header":   {"carol@example.net", "Precedence: bulk\r\n" + hello, nil},
		"oneself":         {"alice@example.org", hello, nil},
		"of a hidden one": {"carol@example.net", strings.Replace(hello, "To: alice", "To: bob", 1), nil},
		"of a group":      {"carol@example.net", strings.Replace(hello, "To: alice", "To: team", 1), nil},
		"with a detail":   {"carol@example.net", strings.Replace(hello, "To: alice", "Cc: alice+x", 1), []string{"<> to carol@example.net"}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHouse(t)
			h.wants(nil, rules.Vacation{On: true, Text: "Away."})
			h.comes(c.sender, c.text)
			p := replier(h)
			if d := cmp.Diff(c.want, h.replies(p)); d != "" {
				t.Errorf("replies (-want +got):\n%s", d)
			}
			if r, err := h.c.Local(1); err != nil {
				t.Error(err)
			} else if list, err := r.Owed(0, "", 1); len(list) > 0 || err != nil {
				t.Errorf("still owed: %+v, %v", list, err)
			}
			if c.want == nil && c.sender == "carol@example.net" { // who got none for that may get one for the next
				h.comes(c.sender, hello)
				if d := cmp.Diff([]string{"<> to carol@example.net"}, h.replies(p)); d != "" {
					t.Errorf("the next message (-want +got):\n%s", d)
				}
			}
		})
	}
}

// Mail that a filter takes for rubbish gets no reply, nor does what comes outside of the days.
func TestNoReplyOwed(t *testing.T) {
	h := newHouse(t)
	vacation := rules.Vacation{On: true, Text: "Away."}
	h.wants(rules.Set{{When: []rules.Condition{{Part: rules.From, Text: "carol"}}, Folder: "Trash"}}, vacation)
	if got := h.sorted(h.command("carol@example.net", hello)); got.Filed != nil {
		t.Errorf("for the Trash: %+v", got.Filed)
	}
	vacation.Until = h.c.Now()
	h.wants(nil, vacation)
	if got := h.sorted(h.command("carol@example.net", hello)); got.Filed != nil {
		t.Errorf("back again: %+v", got.Filed)
	}
}

// Nodes of an earlier version stop at a command that has the limit per kind.
func TestLimitPerKindWaitsForAllNodes(t *testing.T) {
	h := newHouse(t)
	plain := h.command("carol@example.net", "Subject: x\r\n\r\n")
	filed, scheduled := plain, plain
	filed.Filed = []storage.Filed{{Flags: covey.Seen}}
	scheduled.Outgoing = &storage.Outgoing{Draft: &storage.Draft{Mailbox: 1, UID: 1, To: "Sent"}}
	for _, upgraded := range []bool{false, true} {
		s := NewSorter(SorterConfig{Local: h.c.Local, LimitPerKind: func() bool { return upgraded }})
		filed.LimitPerKind, scheduled.LimitPerKind = false, false
		before := []storage.Command{plain, filed, scheduled, storage.ChangeRecords{Account: 1}}
		filed.LimitPerKind, scheduled.LimitPerKind = upgraded, upgraded
		for i, want := range []storage.Command{plain, filed, scheduled, storage.ChangeRecords{Account: 1, LimitPerKind: upgraded}} {
			if got := s.Sort(1, storage.Encode(before[i])); string(got) != string(storage.Encode(want)) {
				t.Errorf("command %d, all nodes upgraded %v: got %x", i, upgraded, got)
			}
		}
	}
}
