package storage

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// The first byte of an encoded command is the lowest format version that can represent it. Each
// format change gets a new version, which is used only once every node supports it.
//
//   - Version 2 adds the cross-shard queue commands, Deliver flags and Confirm.Remember.
//   - Version 3 adds the outbound queue commands and Deliver.Outgoing, Rest and Reports
//     (encode_outbound.go).
//   - Version 4 adds Describe, SaveRecent, and the Heading of Deliver and Append
//     (encode_heading.go).
//   - Version 5 adds ChangeRecords (encode_records.go).
//   - Version 6 adds Outgoing.Draft (scheduled.go).
//   - Version 7 adds Deliver.Filed (encode_filter.go).
//   - Version 8 adds LimitPerKind to Deliver and ChangeRecords (encode_limit.go).
//   - Version 9 adds the commands for import and restore (encode_import.go), and Retention,
//     Undelete and Purge (encode_retained.go).
//   - Version 10 adds Deliver.AnyMailbox, and the Fields of Deliver and Enqueue
//     (resend_mailbox.go).
//   - Version 11 adds the commands that move an account (encode_move.go).
//   - Version 12 adds Filed.Actions and Rest.Original (encode_actions.go).
//   - Version 13 adds Forward.Resolution and Forward.SenderAccount (resolution.go), and
//     Undelete.KeepIdentical (encode_retained.go).
//   - Version 14 adds Undelete.ToInbox (encode_retained.go).
//   - Version 15 adds Deliver.Journal (encode_journal.go).
//   - Version 16 adds WriteObjects (encode_objects.go) and Filed.Meeting (encode_meetings.go).
//   - Version 17 adds RemoveMessages, HideRetained and UndoRemoval (encode_removal.go).
const (
	version1  = 1
	version2  = 2
	version3  = 3
	version4  = 4
	version5  = 5
	version6  = 6
	version7  = 7
	version8  = 8
	version9  = 9
	version10 = 10
	version11 = 11
	version12 = 12
	version13 = 13
	version14 = 14
	version15 = 15
	version16 = 16
	version17 = 17
)

// Deliver flags. From version 2 on, they are stored in the byte after the command type.
const (
	flagMatchConfirmed    = 1 << 0
	flagRememberConfirmed = 1 << 1
	flagAskAboutResends   = 1 << 2
	flagOutgoing          = 1 << 3 // this flag and the next two were added in version 3
	flagRest              = 1 << 4
	flagReports           = 1 << 5
	flagHeading           = 1 << 6 // since version 4

	flagsV2 = flagMatchConfirmed | flagRememberConfirmed | flagAskAboutResends
	flagsV3 = flagOutgoing | flagRest | flagReports
)

// Command types, the second byte of an encoded command. The values are persisted, so add new ones
// at the end.
const (
	typeChunk = iota + 1
	typeAbort
	typeDeliver
	typeAppend
	typeStoreFlags
	typeExpunge
	typeCopy
	typeCreateMailbox
	typeDeleteMailbox
	typeRenameMailbox
	typeSubscribe
	typeDropAccount
	typeConfirm
	typeEnqueue
	typeDequeue
	typeAttempt
	typeOutcome
	typeChangeOutgoing
	typeWithdraw
	typeDescribe
	typeSaveRecent
	typeChangeRecords
	typeFiled
	typeLimitPerKind
)

// checksum returns the CRC32C of body bytes, as used in seglog.Extent.
func checksum(p []byte) uint32 { return crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)) }

// Encode returns the form in which c is replicated and logged: a version byte, a type byte, and
// then the fields in internal/wire encoding, with times in whole seconds. Body bytes come last, so
// they are at the end of the log entry. The caller owns the result.
func Encode(c Command) []byte { return AppendEncoded(nil, c) }

// AppendEncoded appends the encoding of c to b. For a command with a body, it grows b at most once.
func AppendEncoded(b []byte, c Command) []byte {
	b = appendMeetingsPrefix(slices.Grow(b, sizeHint(c)), c)
	b = appendJournalPrefix(b, c)
	return appendBeforeVersion13(appendOwnersPrefix(b, c), c)
}

// appendBeforeVersion13 appends the encoding of c without a prefix of version 13.
func appendBeforeVersion13(b []byte, c Command) []byte {
	b = appendVerdict(appendVersion12(appendAbandoned(b, c), c), c)
	if limitsPerKind(c) {
		b = append(b, version8, typeLimitPerKind)
	}
	return c.appendTo(append(appendRetention(b, c), c.version()))
}

// sizeHint returns a buffer size that is large enough to encode most commands.
func sizeHint(c Command) int {
	switch c := c.(type) {
	case Chunk:
		return 64 + len(c.Data)
	case Deliver:
		n := 168 + len(c.Fields) + len(c.Heading) + len(c.Summary) + len(c.Body.Inline) + 32*(len(c.Confirmed)+len(c.NotResendOf)+len(c.ResendOf))
		for _, r := range c.Recipients {
			n += 24 + len(r.Mailbox) + len(r.Prefix)
		}
		if c.Outgoing != nil {
			n += 256 + 112*len(c.Outgoing.Recipients)
		}
		return n + 96*(len(c.Rest)+len(c.Filed)) + 256*len(c.Journal)
	case Append:
		return 256 + len(c.Heading) + len(c.Summary) + len(c.Body.Inline)
	case MoveBody:
		return 256 + len(c.Heading) + PayloadSize(c)
	case WriteObjects:
		return 256 + len(c.Edits)*(maxPrefix+512) + PayloadSize(c)
	case Import:
		return 512 + len(c.Prefix) + len(c.Heading) + len(c.Summary) + len(c.Body.Inline)
	}
	return 128
}

func (c *Deliver) flags() (f byte) {
	if c.MatchConfirmed {
		f |= flagMatchConfirmed
	}
	if c.RememberConfirmed {
		f |= flagRememberConfirmed
	}
	if c.AskAboutResends {
		f |= flagAskAboutResends
	}
	if c.Outgoing != nil {
		f |= flagOutgoing
	}
	if len(c.Rest) > 0 {
		f |= flagRest
	}
	if len(c.Reports) > 0 {
		f |= flagReports
	}
	if len(c.Heading) > 0 {
		f |= flagHeading
	}
	return f
}

func (c Deliver) encode(b []byte) []byte {
	b = appendTime(appendDelivery(b, c.ID), c.Time)
	b = append(b, c.Hash[:]...)
	b = wire.AppendUint(b, uint64(len(c.Recipients)))
	for _, r := range c.Recipients {
		b = wire.AppendUint(b, uint64(r.Account))
		b = wire.AppendBytes(b, r.Mailbox)
		b = wire.AppendBytes(b, r.Prefix)
	}
	b = AppendDeliveryIDs(b, c.Confirmed)
	if c.AskAboutResends {
		b = AppendDeliveryIDs(AppendDeliveryIDs(b, c.NotResendOf), c.ResendOf)
	}
	b = appendHeading(c.encodeNonlocal(b), c.Heading)
	return appendBody(wire.AppendBytes(b, c.Summary), c.Body)
}

// AppendDeliveryIDs appends ids to b in the format that ReadDeliveryIDs decodes.
func AppendDeliveryIDs(b []byte, ids []covey.DeliveryID) []byte {
	return wire.AppendList(b, ids, appendDelivery)
}

func (c Append) encode(b []byte) []byte {
	b = wire.AppendUint(b, uint64(c.Account))
	b = wire.AppendBytes(b, c.Mailbox)
	b = appendTime(appendTime(b, c.Time), c.Date)
	b = appendFlags(b, c.Flags)
	b = appendHeading(wire.AppendInt(b, c.Quota), c.Heading)
	return appendBody(wire.AppendBytes(b, c.Summary), c.Body)
}

func (c StoreFlags) encode(b []byte) []byte {
	b = appendTarget(b, c.Account, c.Mailbox, c.UIDs)
	b = appendFlags(append(b, byte(c.Op)), c.Flags)
	b = wire.AppendUint(b, uint64(c.UnchangedSince))
	return wire.AppendBool(b, c.Conditional)
}

func (c Copy) encode(b []byte) []byte {
	b = appendTarget(b, c.Account, c.Mailbox, c.UIDs)
	b = appendTime(wire.AppendBytes(b, c.To), c.Time)
	return wire.AppendBool(wire.AppendInt(b, c.Quota), c.Move)
}

func (c CreateMailbox) encode(b []byte) []byte {
	b = wire.AppendUint(b, uint64(c.Account))
	b = append(wire.AppendBytes(b, c.Name), byte(c.Use))
	b = wire.AppendBool(appendTime(b, c.Time), c.IfMissing)
	return wire.AppendUint(b, uint64(c.Most))
}

func appendDelivery(b []byte, id covey.DeliveryID) []byte {
	b = wire.AppendUint(b, uint64(id.Node))
	return wire.AppendUint(wire.AppendUint(b, id.Boot), id.Seq)
}

func appendTime(b []byte, t time.Time) []byte { return wire.AppendInt(b, t.Unix()) }

func appendFlags(b []byte, f covey.Flags) []byte {
	b = append(b, byte(f.System))
	return wire.AppendStrings(b, f.Keywords)
}

func appendRanges(b []byte, list []UIDRange) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, r := range list {
		b = wire.AppendUint(wire.AppendUint(b, uint64(r.First)), uint64(r.Last))
	}
	return b
}

func appendTarget(b []byte, a covey.AccountID, m covey.MailboxID, uids []UIDRange) []byte {
	b = wire.AppendUint(wire.AppendUint(b, uint64(a)), uint64(m))
	return appendRanges(b, uids)
}

func appendBody(b []byte, body Body) []byte {
	b = wire.AppendUint(b, uint64(body.Chunks))
	if body.Chunks > 0 {
		b = appendDelivery(b, body.Upload)
	}
	return appendChecksummed(wire.AppendInt(b, body.Size), body.Inline)
}

func appendChecksummed(b, p []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, checksum(p))
	return wire.AppendBytes(b, p)
}
