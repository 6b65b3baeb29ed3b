package node

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	goimap "github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// peopleDomain has the accounts that the release b97f8a6 added to its sample.
const peopleDomain = "@example.net"

// releasedPeople is what that release reported for them.
type releasedPeople struct {
	Settings map[string]any
	Lists    map[string]admin.Alias
	Exempt   []admin.JunkException `json:"exempt from DMARC"`
	Sending  struct{ Limits []admin.SendLimitOverride }
	Leaver   struct{ Reply string }
	Mail     map[string]map[string]string // by user and folder; see folderSums
	Contacts map[string]json.RawMessage   // by address: the cards, or a string that starts with their number
}

// checkReleasedPeople enables hal and recovers ida, to read their mail and contacts.
func checkReleasedPeople(t *testing.T, n *Node) {
	var want releasedPeople
	b, err := os.ReadFile("testdata/released/people/b97f8a6.json")
	if err == nil {
		err = json.Unmarshal(b, &want)
	}
	if err != nil {
		t.Fatal(err)
	}
	checkPeopleSettings(t, n, want)

	fay := browse(t, n, "http")
	fay.logIn("fay"+peopleDomain, "secret")
	for path, texts := range map[string][]string{
		"/settings/mail":    {"<b>Fay Müller</b>", "<i>The sales team</i>", "data:image/png;base64,"},
		"/settings/filters": {"purchase order", "newsletter"},
		"/shared/desk@example.net/settings/signature": {"<b>Fay at the desk</b>"},
	} {
		page := fay.get(path)
		page.text = html.UnescapeString(page.text)
		page.expect(t, texts...)
	}

	for _, removed := range call(t, n, ops.UserRemoved, admin.RemovedPage{}) {
		call(t, n, ops.UserRevive, admin.ReviveRequest{ID: removed.ID})
	}
	for _, user := range []string{"hal", "ida"} {
		call(t, n, ops.UserSet, admin.UserRequest{Address: user + peopleDomain, Disabled: new(false)})
	}
	for _, user := range []string{"fay", "gus", "hal", "ida", "kim"} {
		if diff := cmp.Diff(want.Mail[user], folderSums(t, n, user+peopleDomain)); diff != "" {
			t.Errorf("mail of %s (-want +got):\n%s", user, diff)
		}
	}
	if got := folderSums(t, n, "lea"+peopleDomain); len(got) != 1 {
		t.Errorf("lea has %v, want the snoozed message in any folder", got)
	}
	for address, cards := range want.Contacts {
		checkReleasedContacts(t, n, address, cards)
	}
}

func checkPeopleSettings(t *testing.T, n *Node, want releasedPeople) {
	expect := func(what string, want, got any, opts ...cmp.Option) {
		t.Helper()
		if diff := cmp.Diff(want, got, opts...); diff != "" {
			t.Errorf("%s (-want +got):\n%s", what, diff)
		}
	}
	var settings map[string]any
	b, err := json.Marshal(call(t, n, ops.ClusterSet, admin.Settings{}))
	if err == nil {
		err = json.Unmarshal(b, &settings)
	}
	if err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(settings, func(name string, _ any) bool { return want.Settings[name] == nil })
	expect("settings", want.Settings, settings)

	unsetIsFalse := cmp.Transformer("flag", func(b *bool) bool { return b != nil && *b })
	for name, list := range want.Lists {
		got := call(t, n, ops.AliasShow, admin.Name{Name: name + peopleDomain})
		expect("list "+name, list, got, unsetIsFalse, cmpopts.IgnoreFields(admin.Alias{}, "Address", "Warnings"))
	}
	exempt := slices.Concat(call(t, n, ops.JunkExceptions, admin.Name{}), call(t, n, ops.JunkExceptions, admin.Name{Name: "fay" + peopleDomain}))
	expect("DMARC exceptions", want.Exempt, exempt, cmpopts.IgnoreFields(admin.JunkException{}, "Name"))
	ofOffice := cmpopts.IgnoreSliceElements(func(l admin.SendLimitOverride) bool { return strings.HasSuffix(l.Name, ".example") })
	expect("sending limits", want.Sending.Limits, call(t, n, ops.SendingLimits, admin.Empty{}), ofOffice)
	expect("jon is on hold", true, call(t, n, ops.SendingShow, admin.Name{Name: "jon" + peopleDomain}).Hold != nil)
	expect("accounts found by name", 1, len(call(t, n, ops.UserSearch, admin.SearchRequest{Text: "muller"}).Users))
	call(t, n, ops.UserShow, admin.Name{Name: "new" + peopleDomain}) // its invitation expires

	hal := call(t, n, ops.UserLeaving, admin.Name{Name: "hal" + peopleDomain})
	expect("hal's reply", want.Leaver.Reply, hal.Reply)
	expect("hal is disabled", true, hal.Account.Disabled)
	expect("hal's forwarding", &[]string{"gus" + peopleDomain}, hal.Account.Forward.To)

	waitFor(t, "the spam filter has kim's lessons", func() bool {
		spam := call(t, n, ops.SpamStatus, admin.Empty{})
		return spam.Active && slices.ContainsFunc(spam.Accounts, func(a admin.SpamTeacher) bool {
			return a.Stored == admin.Lessons{Good: 120, Spam: 110}
		})
	})
}

// checkReleasedContacts checks the number of exported contacts, and that the export has their values.
func checkReleasedContacts(t *testing.T, n *Node, address string, want json.RawMessage) {
	var cards []map[string][]string
	var count int
	if json.Unmarshal(want, &cards) == nil {
		count = len(cards)
	} else if _, err := fmt.Sscanf(string(want), `"%d`, &count); err != nil {
		t.Fatal(err)
	}
	user := browse(t, n, "http")
	user.logIn(address, "secret")
	page := user.get("/contacts/export")
	if got := strings.Count(page.text, "BEGIN:VCARD"); got != count {
		t.Errorf("%s has %d contacts, want %d", address, got, count)
	}
	unfolded := strings.ReplaceAll(page.text, "\r\n ", "")
	page.text = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\,`, ",", `\;`, ";").Replace(unfolded)
	for _, card := range cards {
		for _, values := range card {
			isChecksum := func(v string) bool { return strings.Contains(v, " characters, ") }
			page.expect(t, slices.DeleteFunc(values, isChecksum)...)
		}
	}
}

// folderSums returns the number of messages in each folder that has any, and a checksum of a JSON list
// of their UIDs, flags, dates and checksums.
func folderSums(t *testing.T, n *Node, user string) map[string]string {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", user, err)
		}
	}
	_, address := addr(t, n, "imap")
	c, err := imapclient.DialInsecure(address, nil)
	check(err)
	defer c.Close()
	check(c.Login(user, "secret").Wait())
	folders, err := c.List("", "*", &goimap.ListOptions{ReturnStatus: &goimap.StatusOptions{NumMessages: true}}).Collect()
	check(err)
	sums := map[string]string{}
	for _, f := range folders {
		if f.Status == nil || *f.Status.NumMessages == 0 {
			continue
		}
		_, err := c.Select(f.Mailbox, &goimap.SelectOptions{ReadOnly: true}).Wait()
		check(err)
		whole := &goimap.FetchItemBodySection{Peek: true}
		messages, err := c.Fetch(goimap.UIDSet{{Start: 1}}, &goimap.FetchOptions{
			UID: true, Flags: true, InternalDate: true, BodySection: []*goimap.FetchItemBodySection{whole},
		}).Collect()
		check(err)
		var rows []string
		for _, m := range messages {
			stored := slices.DeleteFunc(m.Flags, func(f goimap.Flag) bool { return f == `\Recent` })
			slices.Sort(stored)
			flags := strings.ReplaceAll(fmt.Sprintf("%q", stored), " ", ", ")
			date := m.InternalDate.UTC().Format("_2-Jan-2006 15:04:05 -0700")
			rows = append(rows, fmt.Sprintf(`[%d, %s, %q, "%.8x"]`, m.UID, flags, date, sha256.Sum256(m.FindBodySection(whole))))
		}
		sums[f.Mailbox] = fmt.Sprintf("%d %.8x", len(rows), sha256.Sum256([]byte("["+strings.Join(rows, ", ")+"]")))
	}
	return sums
}
