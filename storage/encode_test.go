package storage

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

var rewrite = flag.Bool("rewrite", false, "write golden samples instead of comparing with them")

// samples returns one command of each type with every field set, and one with
// few.
func samples() map[string]Command {
	id := covey.DeliveryID{Node: 0x0123456789abcdef, Boot: 3, Seq: 300}
	ranges := []UIDRange{{1, 5}, {7, 1<<32 - 1}}
	all := map[string]Command{
		"chunk": Chunk{Upload: id, N: 2, Time: noon, Data: []byte("chunk")},
		"abort": Abort{Upload: id},
		"deliver": Deliver{
			ID: id, Time: noon, Hash: [16]byte{1, 2, 3},
			Recipients: []Recipient{{5, "INBOX", []byte("Delivered-To: a@b\r\n")}, {6, "Junk", nil}},
			Confirmed:  []covey.DeliveryID{{Node: 1, Boot: 2, Seq: 3}},
			Summary:    []byte("summary"), Body: Body{Inline: []byte("body"), Size: 4},
		},
		"deliver-journal": journalSample(id),
		"deliver-chunks":  Deliver{ID: id, Time: noon, Recipients: []Recipient{{5, "", nil}}, Body: Body{Upload: id, Chunks: 4, Size: 1 << 20}},
		"append": Append{
			Account: 5, Mailbox: "Drafts", Time: noon, Date: time.Unix(-1, 0).UTC(), Flags: covey.NewFlags(covey.Draft, "$a", "$b"),
			Quota: 1 << 40, Summary: []byte("s"), Body: Body{Inline: []byte("body"), Size: 4},
		},
		"store":     StoreFlags{Account: 5, Mailbox: 6, UIDs: ranges, Op: RemoveFlags, Flags: covey.NewFlags(covey.Seen, "k"), UnchangedSince: 9, Conditional: true},
		"expunge":   Expunge{Account: 5, Mailbox: 6, UIDs: ranges, OnlyDeleted: true},
		"copy":      Copy{Account: 5, Mailbox: 6, UIDs: ranges, To: "Trash", Time: noon, Quota: -1, Move: true},
		"create":    CreateMailbox{Account: 5, Name: "a/ü", Use: Junk, Time: noon, IfMissing: true, Most: 1000},
		"delete":    DeleteMailbox{Account: 5, Name: "a"},
		"rename":    RenameMailbox{Account: 5, From: "a", To: "b", Time: noon},
		"subscribe": Subscribe{Account: 5, Name: "a", On: true},
		"drop":      DropAccount{Account: 5},
		"deliver-late": Deliver{
			ID: id, Time: noon, Hash: [16]byte{1, 2, 3}, Recipients: []Recipient{{5, "INBOX", nil}}, RememberConfirmed: true, MatchConfirmed: true,
			Confirmed: []covey.DeliveryID{{Node: 1, Boot: 2, Seq: 3}}, Body: Body{Inline: []byte("body"), Size: 4},
		},
		"deliver-asks": Deliver{
			ID: id, Time: noon, Hash: [16]byte{1, 2, 3}, Recipients: []Recipient{{5, "INBOX", nil}}, AskAboutResends: true,
			NotResendOf: []covey.DeliveryID{{Node: 1, Boot: 2, Seq: 3}, {Node: 4, Boot: 5, Seq: 6}}, ResendOf: []covey.DeliveryID{{Node: 7, Boot: 8, Seq: 9}},
			Body: Body{Inline: []byte("body"), Size: 4},
		},
		"confirm-remember": Confirm{IDs: []covey.DeliveryID{id}, Remember: true},
		"enqueue": Enqueue{ID: id, Time: noon, Hash: [16]byte{1, 2, 3}, Sender: "s@example.net", Rest: []Rest{
			{Shard: 2, Account: 5, Mailbox: "INBOX", Address: "a@example.org"}, {Shard: 300, Account: 6, Mailbox: "Junk", Address: "b@example.org"},
		}},
		"dequeue": Dequeue{ID: id, Accounts: []covey.AccountID{5, 600}},
		"deliver-outgoing": Deliver{
			ID: id, Time: noon, Hash: [16]byte{1, 2, 3}, RememberConfirmed: true, Sender: "s@example.net", Outgoing: &Outgoing{
				Envelope: Envelope{Account: 5, EnvelopeID: "QQ", Return: ReturnHeader, UTF8: true, Key: "k1", NotBefore: noon, Expires: noon.Add(time.Hour)},
				Held:     true,
				Recipients: []Addressee{
					{"a@example.org", "example.org", NotifySuccess | NotifyDelay, "rfc822;b@example.org", Forward{}}, {"c@bücher.example", "xn--bcher-kva.example", 0, "", Forward{}},
				},
			},
			Rest:    []Rest{{Shard: 2, Account: 5, Mailbox: "INBOX", Address: "a@example.org"}},
			Reports: []Report{{Selection: Selection{700, []uint32{0, 300}}}, {Selection{701, []uint32{1}}, noon}},
			Summary: []byte("summary"), Body: Body{Inline: []byte("body"), Size: 4},
		},
		"deliver-draft": Deliver{
			ID: id, Time: noon, Sender: "s@example.net", Outgoing: &Outgoing{
				Envelope:   Envelope{Account: 5, NotBefore: noon, Expires: noon.Add(time.Hour)},
				Draft:      &Draft{Mailbox: 7, UID: 300, To: "Sent", Flags: covey.NewFlags(covey.Seen, "$a")},
				Recipients: []Addressee{{"a@example.org", "example.org", 0, "", Forward{}}},
			},
			Heading: []byte("heading"), Summary: []byte("summary"), Body: Body{Inline: []byte("body"), Size: 4},
		},
		"attempt": Attempt{Node: id.Node, Time: noon, Messages: []Selection{{700, []uint32{0, 300}}, {701, []uint32{1}}}},
		"outcome": Outcome{Node: id.Node, Time: noon, Results: []AttemptResult{
			{Selection{700, []uint32{0, 300}}, PutOff, noon.Add(time.Hour), "451 4.3.2 later"}, {Selection: Selection{701, []uint32{1}}, End: Accepted},
		}},
		"change-outgoing": ChangeOutgoing{Selection: Selection{700, []uint32{0, 300}}, Change: GiveUp, Time: noon, Reason: "removed"},
		"withdraw":        Withdraw{Message: 700, Account: 5, Mailbox: "Drafts", Time: noon, Flags: covey.NewFlags(covey.Draft, "$a")},
		"deliver-heading": Deliver{
			ID: id, Time: noon, Recipients: []Recipient{{5, "INBOX", nil}}, RememberConfirmed: true, Sender: "s@example.net",
			Rest:    []Rest{{Shard: 2, Account: 5, Mailbox: "INBOX", Address: "a@example.org"}},
			Heading: []byte("heading"), Summary: []byte("summary"), Body: Body{Inline: []byte("body"), Size: 4},
		},
		"append-heading": Append{
			Account: 5, Mailbox: "Drafts", Time: noon, Date: noon, Quota: 7, Heading: []byte("heading"), Summary: []byte("s"),
			Body: Body{Inline: []byte("body"), Size: 4},
		},
		"describe":    Describe{Upto: 300, Bodies: []Described{{299, []byte("heading")}, {300, nil}}},
		"save-recent": SaveRecent{Boxes: []RecentBox{{5, 6, 7}, {500, 600, 1<<32 - 1}}},
		"change-records": ChangeRecords{Account: 5, Time: noon, Changes: []RecordChange{
			{Op: PutRecord, Kind: SessionRecord, Key: "ü", Value: []byte("value"), Expires: noon, Conditional: true, Version: 300},
			{Op: DropRecords, Kind: SessionRecord},
		}},
		"deliver-filed": Deliver{
			ID: id, Time: noon, Recipients: []Recipient{{5, "INBOX", nil}, {6, "Junk", nil}}, RememberConfirmed: true,
			Filed: []Filed{
				{Recipient: 0, Flags: covey.Seen | covey.Flagged},
				{Recipient: 1, Note: &RecordChange{Kind: ReplyRecord, Key: "b@example.net", Value: []byte("value"), Expires: noon}},
			},
			Summary: []byte("summary"), Body: Body{Inline: []byte("body"), Size: 4},
		},
		"change-records-per-kind": ChangeRecords{Account: 5, Time: noon, LimitPerKind: true, Changes: []RecordChange{{Kind: PersonRecord, Key: "a"}}},
		"deliver-per-kind": Deliver{
			ID: id, Time: noon, Recipients: []Recipient{{5, "INBOX", nil}}, LimitPerKind: true,
			Filed: []Filed{{Note: &RecordChange{Kind: ReplyRecord, Key: "b@example.net"}}}, Body: Body{Inline: []byte("body"), Size: 4},
		},
		"expunge-retain":     Expunge{Account: 5, Mailbox: 6, UIDs: []UIDRange{{1, 300}}, Retain: Retention{Time: noon, Limit: 1 << 30, Copies: true}},
		"delete-retain":      DeleteMailbox{Account: 5, Name: "a/b", Retain: Retention{Time: noon}},
		"undelete":           Undelete{Account: 5, IDs: []uint64{1, 300}, Time: noon, Quota: 7, MaxMailboxes: 10000},
		"undelete-identical": Undelete{Account: 5, IDs: []uint64{1, 300}, Time: noon, Quota: 7, MaxMailboxes: 10000, KeepIdentical: true},
		"undelete-to-inbox":  Undelete{Account: 5, IDs: []uint64{1, 300}, Time: noon, Quota: 7, MaxMailboxes: 10000, KeepIdentical: true, ToInbox: true},
		"remove-messages":    RemoveMessages{Account: 5, Mailbox: 6, UIDs: []UIDRange{{1, 300}}, Time: noon, Removal: Removal{1 << 63, true}},
		"hide-retained":      HideRetained{Account: 5, IDs: []uint64{1, 300}, Removal: Removal{ID: 7}},
		"undo-removal":       UndoRemoval{Account: 5, IDs: []uint64{1, 300}, Time: noon, Removal: Removal{7, true}},
		"purge":              Purge{IDs: []uint64{1, 300}},
		"import-mailbox":     ImportMailbox{Account: 5, Name: "a/ü", Use: Sent, UIDValidity: 1<<32 - 1, UIDNext: 300, ModSeq: 1 << 40, Time: noon, Most: 1000, Replace: true},
		"import": Import{
			Account: 5, Mailbox: 6, UIDValidity: 7, UIDNext: 8, UID: 300, Time: noon, Date: time.Unix(-1, 0).UTC(), Flags: covey.NewFlags(covey.Seen, "$a"),
			Prefix: []byte("X: y\r\n"), UIDL: "uidl", Origin: "origin", SameAs: 9,
			Heading: []byte("heading"), Summary: []byte("summary"), Body: Body{Inline: []byte("body"), Size: 4},
		},
		"move-step":      MoveStep{Op: MoveFreeze, Account: 5, Move: id, Time: noon, Peer: 2, Version: 3, LastMailbox: 4, LastRetained: 300, Outgoing: []uint64{1, 300}},
		"move-body":      MoveBody{5, id, MovedBody{6, ObjectID{2, 300}, []byte("heading"), []byte("summary")}, Body{Inline: []byte("body"), Size: 4}},
		"move-rows":      MoveRows{5, id, 300, (&movedMessage{mailbox: 6, Message: Message{UID: 7, ModSeq: 8, Body: 9, Date: noon, UIDL: "uidl"}}).encode(nil)},
		"renew-validity": RenewValidity{Account: 5, Mailbox: 6, After: 300, Time: noon},
		"track-validity": TrackValidity{},
		"mark-backup":    MarkBackup{Repository: "repo", Mark: []byte("runs/1"), Time: noon},
		"confirm":        Confirm{IDs: []covey.DeliveryID{id, {Node: 1, Boot: 2, Seq: 3}}},
	}
	maps.Copy(all, samplesV12(id))
	return all
}

func samplesV12(id covey.DeliveryID) map[string]Command {
	return map[string]Command{
		"deliver-actions": Deliver{
			ID: id, Time: noon, Recipients: []Recipient{{5, "INBOX", nil}, {6, "INBOX", nil}, {7, "Junk", nil}}, AnyMailbox: true, LimitPerKind: true,
			Filed: []Filed{
				{Recipient: 0, Flags: covey.Seen},
				{Recipient: 1, Note: &RecordChange{Kind: ReplyRecord, Key: "b@example.net"}, Actions: &Actions{
					Copies:       []FiledCopy{{"a/b", covey.Flags{System: covey.Seen, Keywords: []string{"$Work"}}, true}, {Mailbox: "INBOX"}},
					MaxMailboxes: 10000, Sender: "b@example.net", Expires: noon,
					Redirects: []Addressee{{Address: "c@example.com", Domain: "example.com", Notify: NotifyFailure, Forward: Forward{Via: "a@example.org", Account: 6}}},
					Notice:    &RecordChange{Kind: ReplyRecord, Key: "script", Value: []byte("value"), Expires: noon},
				}},
				{Recipient: 2, Actions: &Actions{}},
			},
			Body: Body{Inline: []byte("body"), Size: 4},
		},
		"deliver-abandoned": Deliver{
			ID: id, Time: noon, Hash: [16]byte{1, 2, 3}, Recipients: []Recipient{{5, "INBOX", nil}}, AnyMailbox: true,
			Abandoned: Period{From: noon, To: noon.Add(time.Minute)}, Filed: []Filed{{Actions: &Actions{}}},
			Body: Body{Inline: []byte("body"), Size: 4},
		},
		"deliver-owners": Deliver{
			ID: id, Time: noon, Sender: "b@example.org", Recipients: []Recipient{{5, "INBOX", nil}}, AnyMailbox: true,
			Outgoing: &Outgoing{Recipients: []Addressee{
				{Address: "x@example.net", Domain: "example.net", Forward: Forward{Via: "a@example.org", SenderAccount: 6}},
				{Address: "y@example.net", Domain: "example.net"},
				{Address: "l@example.org", Domain: "example.org", Forward: Forward{Resolution: &Resolution{
					Accounts: []covey.AccountID{5, 300}, External: []AliasTarget{{"z@example.net", "l@example.org"}},
				}}},
			}},
			Filed: []Filed{{Actions: &Actions{Redirects: []Addressee{
				{Address: "postmaster@example.com", Domain: "example.com", Forward: Forward{Via: "a@example.org", Resolution: &Resolution{Awaits: AwaitsPostmaster}}},
			}}}},
			Body: Body{Inline: []byte("body"), Size: 4},
		},
		"deliver-causes": Deliver{
			ID: id, Time: noon, Sender: "b@example.org", Recipients: []Recipient{{5, "INBOX", nil}},
			Outgoing: &Outgoing{Recipients: []Addressee{
				{Address: "x@example.net", Domain: "example.net", Forward: Forward{Cause: Cause{Writer: 6}}},
				{Address: "y@example.net", Domain: "example.net", Forward: Forward{Via: "a@example.org", Cause: Cause{Forwarder: 5, Kept: true}}},
			}},
			Body: Body{Inline: []byte("body"), Size: 4},
		},
		"enqueue-originals": Enqueue{
			ID: id, Time: noon, Sender: "b@example.net", Fields: []byte("X: y\r\n"),
			Rest: []Rest{{Shard: 2, Account: 5, Mailbox: "INBOX", Address: "a@example.org", Original: "a+b@example.org"}, {Shard: 2, Account: 6}},
		},
	}
}

var ignoreSums = cmp.Options{cmpopts.IgnoreFields(Body{}, "Sum"), cmpopts.IgnoreFields(Chunk{}, "Sum")}

// TestGoldenCommands keeps the form of what lies in logs.
func TestGoldenCommands(t *testing.T) {
	for name, c := range samples() {
		t.Run(name, func(t *testing.T) {
			got := hex.Dump(Encode(c))
			file := filepath.Join("testdata", name+".hex")
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); d != "" {
				t.Errorf("the encoding has changed (-want +got); run with -rewrite if that is meant:\n%s", d)
			}
			back, err := Decode(Encode(c))
			if d := cmp.Diff(c, back, ignoreSums); d != "" || err != nil {
				t.Errorf("decoded (-want +got), error %v:\n%s", err, d)
			}
		})
	}
}

func TestBodyIsTheTail(t *testing.T) {
	for name, c := range samples() {
		var inline []byte
		switch c := c.(type) {
		case Chunk:
			inline = c.Data
		case Deliver:
			inline = c.Body.Inline
		case Import:
			inline = c.Body.Inline
		case Append:
			inline = c.Body.Inline
		}
		if !bytes.HasSuffix(Encode(c), inline) {
			t.Errorf("%s does not end with its body", name)
		}
	}
}

func TestDecodeRefuses(t *testing.T) {
	good := Encode(samples()["deliver"])
	for i := range good {
		if c, err := Decode(good[:i]); !errors.Is(err, covey.Corrupt) {
			t.Errorf("cut at %d: %+v, error %v", i, c, err)
		}
	}
	for what, b := range map[string][]byte{
		"trailing octet":                  append(bytes.Clone(good), 0),
		"unknown version":                 {200, typeAbort, 0, 0, 0},
		"an old type in version 9":        {9, typeAbort, 0, 0, 0},
		"an old type in version 8":        {8, typeAbort, 0, 0, 0},
		"a limit per kind for no records": {8, typeLimitPerKind, 1, typeDropAccount, 5},
		"an old type in version 5":        {5, typeDescribe, 0, 0},
		"an old type in version 6":        {6, typeWithdraw, 0, 0, 0, 0, 0, 0},
		"a draft of no letter":            append([]byte{6, typeDeliver, 1, 1, 0, 0, 0, flagHeading}, good[2:]...),
		"an old type in version 2":        {2, typeAbort, 0, 0, 0},
		"an old type in version 3":        {3, typeDequeue, 0, 0, 0, 0},
		"no new flag in version 3":        append([]byte{3, typeDeliver, flagAskAboutResends}, good[2:]...),
		"an old type in version 4":        {4, typeWithdraw, 0, 0, 0, 0, 0, 0},
		"no heading in version 4":         append([]byte{4, typeDeliver, flagReports}, good[2:]...),
		"a heading of no length":          {4, typeAppend, 5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		"a heading in version 3":          append([]byte{3, typeDeliver, flagHeading | flagRest}, good[2:]...),
		"a new flag in version 2":         append([]byte{2, typeDeliver, flagReports}, good[2:]...),
		"actions without filter results":  append([]byte{12, typeActions, 1, 0}, good...),
		"nested version 12":               append([]byte{12, typeActions, 3, 0, 0, 0}, Encode(samples()["deliver-actions"])...),
		"abandoned twice":                 append(appendAbandoned(nil, samples()["deliver-abandoned"]), Encode(samples()["deliver-abandoned"])...),
		"abandoned enqueue":               append(appendAbandoned(nil, samples()["deliver-abandoned"]), Encode(samples()["enqueue"])...),
		"owners twice":                    append(appendOwnersPrefix(nil, samples()["deliver-owners"]), Encode(samples()["deliver-owners"])...),
		"owners of no addressee":          append(appendOwnersPrefix(nil, samples()["deliver-owners"]), good...),
		"owners inside another prefix":    append(appendAbandoned(nil, samples()["deliver-abandoned"]), Encode(samples()["deliver-owners"])...),
		"too few original recipients":     append([]byte{12, typeOriginals, 0}, Encode(samples()["enqueue"])...),
		"unknown type":                    {1, 200},
		"type before its version":         {1, typeDequeue, 0, 0, 0, 0},
		"version without need":            {2, typeConfirm - 1, 1},
		"unknown flag":                    append([]byte{2, typeDeliver, 4}, good[2:]...),
		"no flag":                         append([]byte{2, typeDeliver, 0}, good[2:]...),
		"many recipients":                 {1, typeDeliver, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0x7f},
		"UID of 33 bits":                  {1, typeExpunge, 1, 1, 1, 1, 0x80, 0x80, 0x80, 0x80, 0x10, 0},
	} {
		if c, err := Decode(b); !errors.Is(err, covey.Corrupt) {
			t.Errorf("%s: %+v, error %v", what, c, err)
		}
	}
}

// Filters run only on commands that HasRecipient recognizes.
func TestWrappedDeliveryHasRecipients(t *testing.T) {
	for _, name := range []string{"deliver-abandoned", "deliver-owners"} {
		c := samples()[name].(Deliver)
		c.Filed, c.AnyMailbox = nil, false
		if !HasRecipient(Encode(c), func(id covey.AccountID, _ []byte) bool { return id == 5 }) {
			t.Errorf("%s: the recipient was not found", name)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range samples() {
		f.Add(Encode(c))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Decode(b)
		if err != nil {
			return
		}
		again, err := Decode(Encode(c))
		if d := cmp.Diff(c, again, ignoreSums); d != "" || err != nil {
			t.Errorf("encoded and decoded again (-want +got), error %v:\n%s", err, d)
		}
	})
}

// FuzzStored reads what the database keeps in blobs.
func FuzzStored(f *testing.F) {
	f.Add(appendExtents(nil, []seglog.Extent{{Segment: 1, Offset: 2, Length: 3, Sum: 4}}))
	f.Add(appendDelivered(nil, &delivery{placed: []Placed{{Mailbox: 1, UIDValidity: 2, UID: 3, Repeat: true}}, claimed: []bool{true}}))
	f.Add(appendQueued(nil, &Queued{Enqueue: samples()["enqueue"].(Enqueue), Confirmed: true}))
	f.Add(appendQueued(nil, &Queued{Enqueue: samples()["enqueue-originals"].(Enqueue)}))
	f.Add((&confirmedPlacements{entries: []confirmedPlacement{{1, 2}, {3, 4}}, total: 2}).appendFrom(nil, 0))
	f.Fuzz(func(t *testing.T, b []byte) {
		if one, err := decodeQueued(b); err == nil {
			again, err := decodeQueued(appendQueued(nil, one))
			if d := cmp.Diff(one, again); d != "" || err != nil {
				t.Errorf("queued (-want +got), error %v:\n%s", err, d)
			}
		}
		if list, err := decodeConfirmedPlacements(b); err == nil && len(list) <= maxConfirmedPlacements {
			again, err := decodeConfirmedPlacements((&confirmedPlacements{entries: list, total: uint64(len(list))}).appendFrom(nil, 0))
			if !slices.Equal(list, again) || err != nil {
				t.Errorf("heard: got %v, want %v, error %v", again, list, err)
			}
		}
		if list, err := decodeExtents(b); err == nil {
			again, err := decodeExtents(appendExtents(nil, list))
			if d := cmp.Diff(list, again); d != "" || err != nil {
				t.Errorf("extents (-want +got), error %v:\n%s", err, d)
			}
		}
		if one, err := decodeDelivery(b); err == nil {
			again, err := decodeDelivery(appendDelivered(nil, one))
			if d := cmp.Diff(fmt.Sprint(*one), fmt.Sprint(*again)); d != "" || err != nil {
				t.Errorf("delivery (-want +got), error %v:\n%s", err, d)
			}
		}
	})
}

func journalSample(id covey.DeliveryID) Deliver {
	return Deliver{ID: id, Time: noon, Recipients: []Recipient{{5, "INBOX", nil}}, Journal: []Addressee{{
		Address: "vault@example.net", Domain: "@example.org", Notify: NotifyNever, Forward: Forward{Journal: &Journal{
			Domain: "example.org", Archive: 9, Sender: "s@example.com", Spellings: []string{"example.org"}, IfForwarded: true,
			Recipients: []JournalRecipient{{"all@example.org", []string{"a@example.org"}, 2}}, Forwards: []AliasTarget{{"a@example.com", "a@example.org"}},
		}},
	}}}
}

// Otherwise journaled mail would bypass filters and spam filing.
func TestHasRecipientBehindJournal(t *testing.T) {
	isRecipient := func(id covey.AccountID, _ []byte) bool { return id == 5 }
	if !HasRecipient(Encode(journalSample(covey.DeliveryID{})), isRecipient) {
		t.Error("the recipient was not found")
	}
}
