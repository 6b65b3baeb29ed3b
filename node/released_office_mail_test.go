package node

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

const patAddr = "pat" + officeDomain

// officeMail is what IMAP and POP3 show of an account.
type officeMail struct {
	Folders    map[string]officeFolder // those that have ever had a message
	Subscribed []string
	UIDLs      string
}

type officeFolder struct {
	Status   imapItems
	Messages map[uint64]string // date, size, checksum and flags by UID
	Sync     officeSync
}

// officeSync is what a client needs to resynchronize a folder.
type officeSync struct {
	Status imapItems
	IDs    map[uint64]string // MODSEQ, EMAILID and THREADID by UID
	Since  map[uint64]string // the changes since every twelfth MODSEQ
}

func readOfficeMail(t *testing.T, n *Node, address string) officeMail {
	c := openOfficeIMAP(t, n, address)
	mail := officeMail{Folders: make(map[string]officeFolder), Subscribed: c.folders("LSUB")}
	for _, name := range c.folders("LIST") {
		if c.status(name, "UIDNEXT")["UIDNEXT"] != "1" {
			mail.Folders[name] = officeFolder{c.status(name, "MESSAGES UNSEEN SIZE"), c.messages(name), c.syncState(name)}
		}
	}
	pop := dial(t, n, "pop3")
	pop.say("USER "+address, "+OK", "PASS secret", "+OK")
	list, err := pop.Drops()
	if err != nil {
		t.Fatal(err)
	}
	pop.say("QUIT", "+OK")
	var uidls []string
	for _, m := range list {
		uidls = append(uidls, m.UIDL)
	}
	mail.UIDLs = strings.Join(uidls, " ")
	return mail
}

// checkOfficeReply checks that new mail continues the stored counters and threads.
func checkOfficeReply(t *testing.T, n *Node) {
	c := openOfficeIMAP(t, n, patAddr)
	before := c.status("INBOX", "UIDNEXT HIGHESTMODSEQ")
	dial(t, n, "smtp").say("EHLO mx.sender.test", "250 ", "MAIL FROM:<s0@sender.test>", "250", "RCPT TO:<"+patAddr+">", "250", "DATA", "354",
		"From: s0@sender.test\r\nSubject: Re: topic 0\r\nReferences: <0@sender.test>\r\n\r\nA late reply.\r\n.", "250", "QUIT", "221")
	rows := c.fetch("INBOX", "MODSEQ THREADID")
	reply := rows[c.number(before["UIDNEXT"])]
	if reply["THREADID"] != rows[1]["THREADID"] || c.number(reply["MODSEQ"]) <= c.number(before["HIGHESTMODSEQ"]) {
		t.Errorf("got %v as the reply to %v in a folder with %v", reply, rows[1], before)
	}
}

func checkOfficeUndelete(t *testing.T, n *Node, want map[string]string) {
	got := recoveredBy(t, n, patAddr, func() { undeleteAll(t, n, patAddr) })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("recovered mail (-want +got):\n%s", diff)
	}
}

func undeleteAll(t *testing.T, n *Node, address string) {
	call(t, n, ops.Undelete, admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: address}})
}

// recoveredBy returns the number and a checksum of the messages that an action adds to each folder.
func recoveredBy(t *testing.T, n *Node, address string, action func()) map[string]string {
	before := readOfficeMail(t, n, address).Folders
	action()
	got := make(map[string]string)
	for name, folder := range readOfficeMail(t, n, address).Folders {
		maps.DeleteFunc(folder.Messages, func(uid uint64, _ string) bool { return before[name].Messages[uid] != "" })
		rows := slices.Sorted(maps.Values(folder.Messages))
		got[name] = fmt.Sprintf("%d %s", len(rows), officeSum(pythonList(rows, pythonString)))
	}
	return got
}

// An officeIMAP is a session with QRESYNC that changes nothing.
type officeIMAP struct{ *dialogue }

func openOfficeIMAP(t *testing.T, n *Node, address string) officeIMAP {
	t.Helper()
	c := officeIMAP{dial(t, n, "imap")}
	c.run("LOGIN " + address + " secret")
	c.run("ENABLE QRESYNC")
	return c
}

// run returns the untagged responses to a command, without the progress reports of a slow search.
func (c officeIMAP) run(command string) []mailclient.Response {
	c.t.Helper()
	list, err := c.IMAP(command)
	if err != nil {
		c.t.Fatalf("%s: %v", command, err)
	}
	isProgress := func(r mailclient.Response) bool { return strings.HasPrefix(r.Text, "OK [INPROGRESS") }
	return slices.DeleteFunc(list[:len(list)-1], isProgress)
}

func (c officeIMAP) number(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		c.t.Fatal(err)
	}
	return n
}

func (c officeIMAP) folders(verb string) (names []string) {
	for _, r := range c.run(verb + ` "" *`) {
		attributes, name, _ := strings.Cut(r.Text, ` "/" `)
		if !strings.Contains(attributes, `\Noselect`) {
			names = append(names, strings.Trim(name, `"`))
		}
	}
	slices.Sort(names)
	return names
}

func (c officeIMAP) status(folder, items string) imapItems {
	return parseIMAPItems(c.run(fmt.Sprintf("STATUS %q (%s)", folder, items))[0])
}

// fetch selects a folder, and returns items of all its messages by UID.
func (c officeIMAP) fetch(folder, items string) map[uint64]imapItems {
	c.run(fmt.Sprintf("EXAMINE %q", folder))
	rows := make(map[uint64]imapItems)
	for _, r := range c.run("UID FETCH 1:* (" + items + ")") {
		row := parseIMAPItems(r)
		rows[c.number(row["UID"])] = row
	}
	return rows
}

func (c officeIMAP) messages(folder string) map[uint64]string {
	const layout = "2-Jan-2006 15:04:05 -0700"
	rows := make(map[uint64]string)
	for uid, m := range c.fetch(folder, "FLAGS INTERNALDATE RFC822.SIZE BODY.PEEK[]") {
		date, err := time.Parse(layout, m["INTERNALDATE"])
		if err != nil {
			c.t.Fatal(err)
		}
		flags := strings.Fields(strings.ReplaceAll(m["FLAGS"], `\Recent`, ""))
		slices.Sort(flags)
		fields := []string{date.UTC().Format(layout), m["RFC822.SIZE"], officeSum(m["BODY[]"])}
		rows[uid] = strings.Join(append(fields, flags...), " ")
	}
	return rows
}

func (c officeIMAP) syncState(folder string) officeSync {
	state := officeSync{
		Status: c.status(folder, "UIDNEXT UIDVALIDITY HIGHESTMODSEQ MAILBOXID"),
		IDs:    make(map[uint64]string),
		Since:  make(map[uint64]string),
	}
	modSeqs := map[uint64]bool{1: true}
	for uid, m := range c.fetch(folder, "MODSEQ EMAILID THREADID") {
		state.IDs[uid] = m["MODSEQ"] + " " + m["EMAILID"] + " " + m["THREADID"]
		modSeqs[c.number(m["MODSEQ"])] = true
	}
	for chunk := range slices.Chunk(slices.Sorted(maps.Keys(modSeqs)), 12) {
		state.Since[chunk[0]] = c.changesSince(chunk[0])
	}
	return state
}

// changesSince sums up the UIDs that have changed or vanished in the selected folder.
func (c officeIMAP) changesSince(modSeq uint64) string {
	var changed, vanished []uint64
	for _, r := range c.run(fmt.Sprintf("UID FETCH 1:* (FLAGS) (CHANGEDSINCE %d VANISHED)", modSeq)) {
		set, ok := strings.CutPrefix(r.Text, "VANISHED (EARLIER) ")
		if !ok {
			changed = append(changed, c.number(parseIMAPItems(r)["UID"]))
			continue
		}
		for span := range strings.SplitSeq(set, ",") {
			ends := strings.Split(span, ":")
			for uid := c.number(ends[0]); uid <= c.number(ends[len(ends)-1]); uid++ {
				vanished = append(vanished, uid)
			}
		}
	}
	slices.Sort(changed)
	slices.Sort(vanished)
	decimal := func(uid uint64) string { return strconv.FormatUint(uid, 10) }
	sum := officeSum("(" + pythonList(changed, decimal) + ", " + pythonList(vanished, decimal) + ")")
	return fmt.Sprintf("%d changed, %d vanished, %s", len(changed), len(vanished), sum)
}

// found sums up the UIDs that a SEARCH or SORT command finds in the Inbox.
func (c officeIMAP) found(command string) string {
	c.run("EXAMINE INBOX")
	uids := strings.Fields(c.run("UID " + command)[0].Text)[1:]
	asBytes := func(uid string) string { return "b" + pythonString(uid) }
	return fmt.Sprintf("%d %s", len(uids), officeSum(pythonList(uids, asBytes)))
}

// imapItems has the values of a STATUS or FETCH response by name, without parentheses and quotes.
type imapItems map[string]string

var imapItem = regexp.MustCompile(`([A-Z0-9.]+) (\(.*?\)|".*?"|\d+)`)

func parseIMAPItems(r mailclient.Response) imapItems {
	items := make(imapItems)
	_, list, _ := strings.Cut(r.Text, "(")
	for _, m := range imapItem.FindAllStringSubmatch(list, -1) {
		items[m[1]] = strings.Trim(m[2], `()" `)
	}
	if len(r.Literals) > 0 {
		items["BODY[]"] = r.Literals[0]
	}
	return items
}

// officeSum is the sample's checksum. A Python client recorded the sample, so for anything but a message
// it covers the value as Python's repr writes it.
func officeSum(text string) string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(text))) }

// pythonString handles only the characters that the sample has.
func pythonString(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, "\r", `\r`, "\n", `\n`).Replace(text) + "'"
}

func pythonList[T string | uint64](values []T, repr func(T) string) string {
	var items []string
	for _, v := range values {
		items = append(items, repr(v))
	}
	return "[" + strings.Join(items, ", ") + "]"
}
