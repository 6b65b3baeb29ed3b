package storage

import (
	"time"

	"github.com/covey-mail/covey"
)

// The commands in this file require directory.LevelBackup.

// ImportMailbox prepares a mailbox for Import commands. It creates the mailbox and any missing
// ancestors, and is idempotent. Result.Mailbox is the mailbox afterward.
//
// The mailbox adopts UIDValidity if it has never assigned a UID, unless another mailbox of the same
// name has assigned UIDs under that value. If the mailbox then has that UIDValidity, or the field
// is 0, its UIDNext and HighestModSeq are raised to at least the given values. Import accepts no
// UID below UIDNext, so the caller sets UIDNext only after the last message.
type ImportMailbox struct {
	Account     covey.AccountID
	Name        string
	Use         SpecialUse // ignored if the mailbox already has a special use; Collection requires directory.LevelCollections
	UIDValidity uint32
	UIDNext     covey.UID
	ModSeq      covey.ModSeq // HIGHESTMODSEQ on the old server, or 0 if unknown; at most MaxImportModSeq
	Time        time.Time
	Most        uint32 // as in CreateMailbox

	// Replace lets an empty mailbox adopt a different UIDValidity even if it has assigned UIDs. It
	// then starts again with a new ID and UIDNext 1.
	Replace bool
}

func (c ImportMailbox) account() covey.AccountID          { return c.Account }
func (ImportMailbox) version() byte                       { return version9 }
func (c ImportMailbox) appendTo(b []byte) []byte          { return c.encode(append(b, typeImportMailbox)) }
func (c ImportMailbox) apply(m *machine, r *Result) error { return m.importMailbox(&c, r) }

// Import adds one message with a given UID to a mailbox. It does not enforce quotas, and the
// message is not \Recent. Result.Placed has the message's location, and Result.Body its body ID.
//
// It fails with Conflict unless the mailbox's UIDValidity and UIDNext equal those in the command,
// so a repeated command stores nothing. A failed Import keeps the chunks of its Body for another
// attempt, until they expire or an Abort discards them.
type Import struct {
	Account     covey.AccountID
	Mailbox     covey.MailboxID
	UIDValidity uint32
	UIDNext     covey.UID
	UID         covey.UID // UIDNext to MaxUID
	Time        time.Time
	Date        time.Time // IMAP internal date
	Flags       covey.Flags
	Prefix      []byte // as in Recipient
	UIDL        string // POP3 unique ID, which must satisfy ValidUIDL; empty for the default
	Origin      string // opaque key of the source message; at most MaxOrigin bytes

	// If SameAs is not 0, the message shares that existing body, and the remaining fields are
	// ignored. The command fails with NotFound if the body no longer exists.
	SameAs  covey.BodyID
	Heading []byte // as in Deliver
	Summary []byte
	Body    Body
}

func (c Import) account() covey.AccountID          { return c.Account }
func (Import) version() byte                       { return version9 }
func (c Import) appendTo(b []byte) []byte          { return c.encode(append(b, typeImport)) }
func (c Import) apply(m *machine, r *Result) error { return m.importMessage(&c, r) }

// Limits of ImportMailbox and Import.
const (
	MaxUID          = 1<<32 - 2 // UIDNEXT must fit in 32 bits too
	MaxImportModSeq = 1 << 62   // leaves half of IMAP's 63-bit range for later changes
	MaxUIDL         = 70        // bytes (RFC 1939 section 7)
	MaxOrigin       = 128       // bytes
)

// RenewValidity gives mailboxes a new UIDVALIDITY, for use after a shard has gone back in time.
// Messages keep their UIDs and POP3 UIDLs. Unless Mailbox is set, it also ends the webmail
// sessions of the accounts.
//
// If Account is 0, the command covers a page of the accounts with IDs above After. Result.Renewed
// then has the After for the next command. Repeating a command renews its mailboxes once more,
// which is harmless.
type RenewValidity struct {
	Account covey.AccountID
	Mailbox covey.MailboxID // with Account: renew only this mailbox; 0 for all
	After   covey.AccountID
	Time    time.Time // the current time, on which the new values are based
}

func (c RenewValidity) account() covey.AccountID          { return c.Account }
func (RenewValidity) version() byte                       { return version9 }
func (c RenewValidity) appendTo(b []byte) []byte          { return c.encode(append(b, typeRenewValidity)) }
func (c RenewValidity) apply(m *machine, r *Result) error { return m.renewValidity(&c, r) }

// Renewed is the result of a RenewValidity.
type Renewed struct {
	Mailboxes int             // number of mailboxes renewed
	Next      covey.AccountID // After of the next page, or 0 if no account remains
}

// TrackValidity makes the shard remember, from now on, the UIDVALIDITY that a name had when its
// mailbox was deleted or renamed, so that ImportMailbox does not use it again. Earlier releases
// keep no such list, so a command must start it on all replicas. ImportMailbox and
// RenewValidity imply it.
type TrackValidity struct{}

func (TrackValidity) account() covey.AccountID { return 0 }
func (TrackValidity) version() byte            { return version9 }
func (TrackValidity) appendTo(b []byte) []byte { return append(b, typeTrackValidity) }

func (TrackValidity) apply(m *machine, _ *Result) error {
	m.t.startTracking()
	return nil
}

// ValidUIDL reports whether s can be a POP3 unique ID: 1 to 70 characters from 0x21 to 0x7E.
func ValidUIDL(s string) bool {
	for i := range len(s) {
		if s[i] < 0x21 || s[i] > 0x7e {
			return false
		}
	}
	return s != "" && len(s) <= MaxUIDL
}
