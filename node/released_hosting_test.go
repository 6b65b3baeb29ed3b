package node

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// What the release 5507605d added to its sample. The token and the session are test data.
const (
	vendorDomain = "@vendor.example"
	vicAddr      = "vic" + vendorDomain

	customerToken   = "covey_work-admin_X5ZQWU4735BUZX36EPN7Y3R6DR"
	pushSession     = "19.UmsMuuc5p6N7tFwYyEjaiVgE3UxDKhtiGvlS02Km-fY"
	operatorRemoval = "9241f7fc8e1f"
	customerRemoval = "3d1d216214ee"
)

// releasedHosting is what that release reported for it.
type releasedHosting struct {
	Mail          map[string]officeMail                   // by address
	Views         map[string]map[string]map[string]string // by address, folder and FETCH item; see officeIMAP.view
	Searches      map[string]string                       // in vic's Inbox, by query
	State         map[string]any                          // see hostingTest.state
	RuleTests     map[string]string                       // the outcome and the rules that match
	Recovered     map[string]map[string]string            // by step and folder; see recoveredBy
	SuspendedMail map[uint64]string                       // dee's Inbox
	Meetings      map[string]string                       // checksums by user and UID
	Logo, PushKey string
}

// A hostingTest is a node with that sample. It sends all its mail to remote.
type hostingTest struct {
	t      *testing.T
	n      *Node
	want   releasedHosting
	remote *mxstub.Server
	via    string // the address of remote
}

func startHosting(t *testing.T, dir string) *hostingTest {
	t.Helper()
	h := &hostingTest{t: t, remote: mxstub.New(t, mxstub.Config{})}
	b, err := os.ReadFile("testdata/released/hosting/5507605d.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &h.want); err != nil {
		t.Fatal(err)
	}
	h.via = h.remote.Listen("127.0.0.1:0").String()
	cfg := releasedConfig(dir)
	cfg.Outbound = OutboundConfig{Smarthost: h.via, Resolver: []string{dnsstub.Start(t, 0).Addr()}}
	h.n = run(t, cfg)
	return h
}

func TestReleasedHosting(t *testing.T) {
	t.Parallel()
	h := startHosting(t, unpack(t, "testdata/released/5507605d.tar.gz"))
	h.checkMail()
	h.checkState()
	if releasedWithin(decade) {
		h.checkRemovals()
		h.checkPushSubscription()
	}
	h.use()
}

// A restore keeps everything except what clients have cached, deleted mail and push subscriptions.
func TestReleasedHostingRestores(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	dir := t.TempDir()
	restoreLatest(t, releasedRepository(t, release{commit: "5507605d"}), dir)
	h := startHosting(t, dir)
	h.checkMail(cmpopts.IgnoreFields(officeFolder{}, "Sync"))
	h.checkState()
	delete(h.want.Meetings, "vic review") // a restore asks the room again
	h.use()
}

func (h *hostingTest) expect(what string, want, got any, opts ...cmp.Option) {
	h.t.Helper()
	if diff := cmp.Diff(want, got, opts...); diff != "" {
		h.t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// checkMail reads messages that are in packs, and some that are not.
func (h *hostingTest) checkMail(opts ...cmp.Option) {
	for address, want := range h.want.Mail {
		h.expect("mail of "+address, want, readOfficeMail(h.t, h.n, address), opts...)
		c := openOfficeIMAP(h.t, h.n, address)
		for folder, views := range h.want.Views[address] {
			for item, sum := range views {
				h.expect(fmt.Sprintf("%s in %s of %s", item, folder, address), sum, c.view(folder, item))
			}
		}
	}
	vic := openOfficeIMAP(h.t, h.n, vicAddr)
	for query, want := range h.want.Searches {
		command := "SEARCH " + query
		if key, ok := strings.CutPrefix(query, "SORT "); ok {
			command = "SORT (" + key + ") UTF-8 ALL"
		}
		h.expect(command, want, vic.found(command))
	}
}

var (
	literalMark = regexp.MustCompile(`\{\d+\}`)
	notInView   = regexp.MustCompile(`MODSEQ \(\d+\)|UID \d+|[ ()]`)
)

// view returns a checksum of one FETCH item of all messages in a folder. Like the client that recorded the
// sample, it puts each literal between line breaks.
func (c officeIMAP) view(folder, item string) string {
	c.run(fmt.Sprintf("EXAMINE %q", folder))
	var rows []string
	for _, r := range c.run("UID FETCH 1:* (" + item + ")") {
		literals := r.Literals
		row := literalMark.ReplaceAllStringFunc(strings.Replace(r.Text, "FETCH", "", 1), func(mark string) string {
			literal := literals[0]
			literals = literals[1:]
			return mark + "\n" + literal + "\n"
		})
		rows = append(rows, row)
	}
	return officeSum(notInView.ReplaceAllString(strings.Join(rows, "\n"), ""))
}

func (h *hostingTest) checkState() {
	b, err := json.Marshal(h.state())
	if err != nil {
		h.t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(b, &got); err != nil {
		h.t.Fatal(err)
	}
	dropAdditions(h.want.State, got)
	h.expect("settings", h.want.State, got)
	h.checkRules()

	web := browse(h.t, h.n, "http")
	page := web.get("/login").expect(h.t, "Vendor Mail", "https://vendor.example/help")
	h.expect("logo", h.want.Logo, officeSum(web.get(firstGroup(`"(/logo[^"]*)"`, page.text)).text))
}

// state returns what the admin commands show, by subject and name.
func (h *hostingTest) state() map[string]any {
	t, n := h.t, h.n
	domains := make(map[string]admin.Domain)
	for _, d := range call(t, n, ops.DomainSearch, ops.DomainQuery{Limit: 100, Usage: true}).Domains {
		domains[strings.TrimSuffix(d.Name, ".example")] = d
	}
	accounts := make(map[string]admin.User)
	for address := range h.want.State["accounts"].(map[string]any) {
		accounts[address] = call(t, n, ops.UserShow, admin.Name{Name: address})
	}
	queue := make(map[string][]any)
	for _, m := range leaving(t, n, admin.OutgoingRequest{}) {
		for _, r := range m.Recipients {
			queue[r.Address] = []any{m.Sender, r.State}
		}
	}
	return map[string]any{
		"settings":    call(t, n, ops.ClusterSet, admin.Settings{}),
		"domains":     domains,
		"accounts":    accounts,
		"queue":       queue,
		"routes":      keyedBy(call(t, n, ops.RouteList, admin.Empty{}), func(r admin.Route) string { return r.Match }),
		"receivers":   keyedBy(call(t, n, ops.QueueLimits, admin.Empty{}), func(l ops.ReceiverLimit) string { return l.Receiver }),
		"holds":       keyedBy(call(t, n, ops.SendingHeld, admin.Empty{}), func(a admin.AccountHold) string { return a.Address }),
		"reply rules": call(t, n, ops.QueueReplies, admin.Replies{}).Own,
		"rules":       call(t, n, ops.RuleList, admin.Empty{}).Rules,
	}
}

func keyedBy[T any](list []T, key func(T) string) map[string]T {
	m := make(map[string]T)
	for _, v := range list {
		m[key(v)] = v
	}
	return m
}

// dropAdditions deletes the fields that only got has, because a later version may add some. Both values
// are decoded JSON.
func dropAdditions(want, got any) {
	switch got := got.(type) {
	case map[string]any:
		want, _ := want.(map[string]any)
		maps.DeleteFunc(got, func(name string, _ any) bool { return want[name] == nil })
		for name := range got {
			dropAdditions(want[name], got[name])
		}
	case []any:
		want, _ := want.([]any)
		for i := range min(len(want), len(got)) {
			dropAdditions(want[i], got[i])
		}
	}
}

func (h *hostingTest) checkRules() {
	message := func(header string) []byte { return []byte(header + "\n\ntext\n") }
	plain := message("Subject: plain")
	program := message(`Content-Type: application/octet-stream; name="setup.EXE"`)
	large := message("Subject: large\n\n" + strings.Repeat("text\n", 3000))
	got := make(map[string]string)
	for name, q := range map[string]admin.RuleQuery{
		"network":                     {Message: plain, Client: "2001:db8:bad::1"},
		"HELO name":                   {Message: plain, HELO: "pc.dynamic.test"},
		"HELO name with TLS":          {Message: plain, HELO: "pc.dynamic.test", TLS: true},
		"attachment":                  {Message: program},
		"attachment from the partner": {Message: program, From: "a@partner.test", Client: "198.51.100.25"},
		"two fields":                  {Message: message("From: luck@prizes.test\nSubject: =?utf-8?q?Ihre_Gewinn=C3=BCbergabe?=")},
		"one of two fields":           {Message: message("From: a@sender.test\nSubject: You have won")},
		"recipient":                   {Message: plain, Account: vicAddr, To: []string{"a@rival.test"}},
		"account and size":            {Message: large, Account: "robot" + vendorDomain, To: []string{"a@faraway.test"}},
		"spam":                        {Message: plain, Spam: "dnsbl"},
		"bounce":                      {Message: plain, From: "<>", To: []string{"robot" + vendorDomain}},
		"log only":                    {Message: message("X-Mailer: Bulk*Mail 2")},
		"escaped asterisk":            {Message: message("X-Mailer: Bulk Mail 2")},
	} {
		result := call(h.t, h.n, ops.RuleTest, q)
		got[name] = result.Outcome
		for _, m := range result.Matches {
			got[name] += " " + m.Rule
		}
	}
	h.expect("rules", h.want.RuleTests, got)
}
