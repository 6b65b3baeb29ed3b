package directory

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/wire"
)

// A MailCopy is a request to copy the mail of someone who leaves to a colleague, and its progress.
//
// It is stored as a control of the colleague, whose name is mailCopyPrefix and the ID of the source.
// Unlike the source's own controls, it can therefore be updated after the source has been removed.
type MailCopy struct {
	From, To  covey.AccountID
	Folder    string    // the colleague's folder, below which the source's folders are created
	Remove    bool      // remove the source once the copy is verified
	Repeat    bool      // an earlier copy was verified, so the colleague may have moved its messages
	Requested time.Time // tells one request from the next

	Collections bool // copy calendars and address books too; requires LevelCollections

	By   Issuer // the administrator
	Role string // as in an AuditEntry

	// FromEpoch and ToEpoch are the accounts' SessionEpochs at the time of the request. They reveal that
	// an account has since been restored, secured or given to someone else.
	FromEpoch, ToEpoch []byte

	restored int64 // lastRestore at the time of the request

	State                 CopyState
	Problem               string // why the copy has failed or, while it runs, why it is delayed
	Messages, Done, Bytes int64  // Done counts the messages that the current state has dealt with
	Updated               time.Time
}

// A CopyState is the state of a MailCopy. The values are persisted.
type CopyState uint8

// The states. Those before CopyVerified are Running.
const (
	CopyWaiting CopyState = iota
	CopyComparing
	CopyCopying
	CopyVerified
	CopyRemoved // verified, and the source has been removed
	CopyFailed
)

// Running reports whether the copy has yet to end.
func (c MailCopy) Running() bool { return c.State < CopyVerified }

const (
	mailCopyPrefix  = "mail-copy-"
	mailCopyVersion = 1

	mailCopyWithCollections = 2 // the version if Collections is set; it has the same layout

	maxMailCopies = 500 // per colleague; well below maxDumpedAuthenticators
	maxCopyText   = 255 // bytes in Folder, By.Name and Problem, so that a MailCopy fits in maxAuthenticator
)

func mailCopyName(from covey.AccountID) string {
	return mailCopyPrefix + strconv.FormatUint(uint64(from), 10)
}

func (c MailCopy) encode() []byte {
	version := byte(mailCopyVersion)
	if c.Collections {
		version = mailCopyWithCollections
	}
	b := wire.AppendBool(wire.AppendBool([]byte{version, byte(c.State)}, c.Remove), c.Repeat)
	for _, text := range []string{c.Folder, c.By.Name, c.Role, c.By.Via, c.Problem} {
		b = wire.AppendBytes(b, textclean.Truncate(text, maxCopyText))
	}
	b = wire.AppendBytes(wire.AppendBytes(b, c.FromEpoch), c.ToEpoch)
	b = wire.AppendBytes(wire.AppendUint(b, uint64(c.By.Account)), c.By.Stamp)
	for _, n := range []int64{c.restored, c.Requested.UnixNano(), c.Updated.UnixNano(), c.Messages, c.Done, c.Bytes} {
		b = wire.AppendInt(b, n)
	}
	return b
}

// decodeMailCopy returns a failed copy for a value that it cannot read, so that nothing is removed.
func decodeMailCopy(from, to covey.AccountID, value []byte) MailCopy {
	r := wire.NewReader(value)
	version := r.Byte()
	c := MailCopy{From: from, To: to, State: CopyState(r.Byte()), Remove: r.Bool(), Repeat: r.Bool()}
	c.Folder, c.By.Name, c.Role, c.By.Via, c.Problem = r.String(), r.String(), r.String(), r.String(), r.String()
	c.FromEpoch, c.ToEpoch, c.By.Account, c.By.Stamp = []byte(r.String()), []byte(r.String()), covey.AccountID(r.Uint()), r.String()
	c.restored, c.Requested, c.Updated = r.Int(), time.Unix(0, r.Int()).UTC(), time.Unix(0, r.Int()).UTC()
	c.Messages, c.Done, c.Bytes = r.Int(), r.Int(), r.Int()
	c.Collections = version == mailCopyWithCollections
	known := version == mailCopyVersion || c.Collections
	if r.End() != nil || !known || c.State > CopyFailed {
		return MailCopy{From: from, To: to, State: CopyFailed, Problem: "the stored request is unreadable"}
	}
	return c
}

// MailCopies returns the copies in the local replica, oldest first.
func (s *Service) MailCopies() ([]MailCopy, error) { return s.mailCopies(0) }

// MailCopyOf returns the latest copy of an account's mail, or NotFound.
func (s *Service) MailCopyOf(from covey.AccountID) (MailCopy, error) {
	list, err := s.mailCopies(from)
	if err != nil || len(list) == 0 {
		return MailCopy{}, cmp.Or(err, covey.Errorf(covey.NotFound, "no copy of the account's mail has been requested"))
	}
	return list[len(list)-1], nil
}

// mailCopies returns the copies of one account's mail or, if only is 0, all copies.
func (s *Service) mailCopies(only covey.AccountID) (list []MailCopy, _ error) {
	s.state.viewMu.Lock()
	for k := range s.state.controls {
		if digits, ok := strings.CutPrefix(k.name, mailCopyPrefix); ok {
			if from, _ := strconv.ParseUint(digits, 10, 64); only == 0 || only == covey.AccountID(from) {
				list = append(list, MailCopy{From: covey.AccountID(from), To: k.account})
			}
		}
	}
	s.state.viewMu.Unlock()
	stored := list[:0]
	for _, c := range list {
		if value, err := s.state.control(c.To, mailCopyName(c.From)); err != nil {
			return nil, err
		} else if value != nil {
			stored = append(stored, decodeMailCopy(c.From, c.To, value))
		}
	}
	slices.SortFunc(stored, func(a, b MailCopy) int { return a.Requested.Compare(b.Requested) })
	return stored, nil
}

// ErrCopying is the error for removing or purging an account whose mail is being copied.
var ErrCopying = covey.Errorf(covey.InUse, "%w", covey.Bound("the account's mail is being copied to a colleague; wait for the copy to end, or cancel it"))

// CheckNotCopying returns ErrCopying if a copy of the account's mail is running.
func (s *Service) CheckNotCopying(from covey.AccountID) error {
	list, err := s.mailCopies(from)
	if slices.ContainsFunc(list, MailCopy.Running) {
		return ErrCopying
	}
	return err
}

// CopyUnfinished reports whether a copy of an account's mail is running or has failed, or cannot be read.
// A removed account may then have mail that was not copied, so only an administrator may purge it.
func (s *Service) CopyUnfinished(from covey.AccountID) bool {
	list, err := s.mailCopies(from)
	return err != nil || slices.ContainsFunc(list, func(c MailCopy) bool { return c.Running() || c.State == CopyFailed })
}

// CheckNotReceiving returns InUse if removing an account would drop a copy to it that is running, or a
// failed one that keeps its removed source from being purged.
func (s *Service) CheckNotReceiving(to covey.AccountID) error {
	list, err := s.MailCopies()
	for _, c := range list {
		if c.To != to {
			continue
		}
		if c.Running() {
			return covey.Errorf(covey.InUse, "%w", covey.Bound("a colleague's mail is being copied to the account; wait for that copy to end, or cancel it"))
		}
		if _, err := s.RetainedByID(c.From); c.State == CopyFailed && err == nil {
			return covey.Errorf(covey.InUse, "%w", covey.Boundf("the copy of the removed account id:%d to this account has failed; recover or purge that account first", c.From))
		}
	}
	return err
}

// lastRestore returns a value that changes when the cluster is restored or recovered. Either can undo
// the cancellation of a copy.
func (s *Service) lastRestore() (nanos int64) {
	for _, a := range s.Ancestors() {
		nanos = max(nanos, a.Left.UnixNano())
	}
	return nanos
}

// StartMailCopy stores a request, which replaces earlier ones for the same source. It sets the times,
// the epochs and Repeat.
func (s *Service) StartMailCopy(ctx context.Context, c MailCopy) error {
	if err := feature.Leaving.Require(s.Level()); err != nil {
		return err
	}
	from, fromErr := s.state.cachedCredentials(c.From)
	to, toErr := s.state.cachedCredentials(c.To)
	all, err := s.MailCopies()
	if err = cmp.Or(fromErr, toErr, err); err != nil {
		return err
	}
	others := 0
	for _, old := range all {
		switch {
		case old.From == c.From && old.To == c.To:
			c.Folder, c.Repeat = cmp.Or(old.Folder, c.Folder), old.Repeat || old.State == CopyVerified || old.State == CopyRemoved
		case old.From == c.From:
			if err := s.DeleteMailCopy(ctx, old); err != nil {
				return err
			}
		case old.To == c.To:
			others++
		}
	}
	if others >= maxMailCopies {
		return covey.Errorf(covey.Limit, "%s is already the destination of %d copies; remove their accounts, or choose another colleague", to.Address, others)
	}
	c.FromEpoch, c.ToEpoch, c.Requested, c.Updated = from.SessionEpoch(), to.SessionEpoch(), time.Now(), time.Now()
	c.restored = s.lastRestore()
	return s.updateControl(ctx, c.To, mailCopyName(c.From), func([]byte) []byte { return c.encode() })
}

// ErrCopyEnded means that a MailCopy has been canceled, replaced or finished elsewhere.
var ErrCopyEnded = covey.Errorf(covey.Conflict, "the copy has already ended")

// UpdateMailCopy stores the progress of a running copy, or returns ErrCopyEnded.
func (s *Service) UpdateMailCopy(ctx context.Context, c MailCopy) error {
	var ended error
	c.Updated = time.Now()
	err := s.updateControl(ctx, c.To, mailCopyName(c.From), func(old []byte) []byte {
		if stored := decodeMailCopy(c.From, c.To, old); !stored.Running() || !stored.Requested.Equal(c.Requested) {
			ended = ErrCopyEnded
			return old
		}
		return c.encode()
	})
	return cmp.Or(err, ended)
}

// DeleteMailCopy deletes a request, unless a later one has replaced it. A running copy then stops.
func (s *Service) DeleteMailCopy(ctx context.Context, c MailCopy) error {
	return s.updateControl(ctx, c.To, mailCopyName(c.From), func(old []byte) []byte {
		if decodeMailCopy(c.From, c.To, old).Requested.Equal(c.Requested) {
			return nil
		}
		return old
	})
}

// CopyAccounts returns the current state of a copy's accounts. The source has a time of removal if it
// is retained. The error is Denied if either account is no longer the one that the request was about,
// or if the cluster has been restored since.
func (s *Service) CopyAccounts(c MailCopy) (from Retained, to Account, _ error) {
	colleague, err := s.state.cachedCredentials(c.To)
	if err != nil {
		return from, to, err
	}
	same := bytes.Equal(colleague.SessionEpoch(), c.ToEpoch) && c.restored == s.lastRestore()
	source, err := s.state.cachedCredentials(c.From)
	if err == nil {
		from.Account, same = source.Account, same && bytes.Equal(source.SessionEpoch(), c.FromEpoch)
	} else if covey.KindOf(err) == covey.NotFound {
		from, err = s.RetainedByID(c.From)
	}
	if covey.KindOf(err) == covey.NotFound || err == nil && !same {
		err = covey.Errorf(covey.Denied, "one of the accounts was restored, secured, migrated, purged or changed in SQL or LDAP during the copy")
	}
	return from, colleague.Account, err
}
