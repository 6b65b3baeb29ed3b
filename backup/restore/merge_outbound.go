package restore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// mergeOutbound queues the account's outbound messages again, on hold, because they may have been
// sent since the run. It skips those that are still queued, or that an earlier merge has seen.
func (m *merge) mergeOutbound(ctx context.Context) error {
	var seen *outboundLog
	var onHold heldAccounts
	damage := m.src.Outgoing(ctx, m.shard, func(msg *backup.Outgoing, body backup.Body) (err error) {
		out, byAuthor, held := pendingPart(msg)
		// A journal entry is not the account's, but a scheduled message needs its own when it is sent.
		out.Recipients = slices.DeleteFunc(out.Recipients, func(a storage.Addressee) bool { return a.IsJournal() && !a.Forward.Journal.Dormant })
		if msg.Account != m.account || len(out.Recipients) == 0 || isRecalled(msg) {
			return nil
		}
		if seen == nil {
			if seen, err = m.readOutboundLog(ctx); err != nil {
				return err
			}
			err = m.src.Directory(ctx, func(page *directory.Dump) error { onHold.add(page); return nil })
			if isDamage(err) { // it may have been on hold
				onHold = append(onHold, m.account)
			} else if err != nil {
				return err
			}
		}
		key := keyOf(&msg.OutgoingMessage)
		if !seen.logged[key] && !seen.queued[key] {
			if err := m.translate(ctx, out); err != nil || len(out.Recipients) == 0 {
				return err
			}
			out.Held = true
			cmd := storage.Deliver{ID: msg.ID, Time: msg.Time, Hash: onHold.holdOf(msg, byAuthor, held).Mark(), Sender: msg.Sender, Outgoing: out}
			if rejected, err := m.requeue(ctx, cmd, body); err != nil {
				return err
			} else if rejected != nil {
				m.report.QueueError = cmp.Or(m.report.QueueError, fmt.Sprintf("outbound message %s: %v", msg.ID, rejected))
				return nil
			}
			m.report.Outbound++
		}
		seen.add(key)
		return nil
	})
	if seen == nil || m.DryRun {
		return damage
	}
	return cmp.Or(seen.save(ctx, m.Mail, m.To), damage)
}

func isRecalled(m *backup.Outgoing) bool {
	return m.Copy != nil && (&storage.Letter{OutgoingMessage: m.OutgoingMessage, Copy: *m.Copy}).Recalled()
}

// requeue completes a Deliver with a body from the backup and applies it. The first result is set if
// this message cannot be restored, and the second if no other can be either.
func (m *merge) requeue(ctx context.Context, cmd storage.Deliver, body backup.Body) (rejected, err error) {
	if m.DryRun {
		return nil, nil
	}
	up, err := m.Mail.Upload(ctx, m.To.Shard, m.src.OpenBody(ctx, body))
	if isDamage(err) && errors.As(err, new(*transfer.ReadError)) {
		return err, nil
	} else if err != nil {
		return nil, storeError(m.To.Shard, err)
	}
	cmd.Heading, cmd.Summary, cmd.Body = up.Heading, up.Summary, up.Body
	// Its lifetime starts again. Otherwise a message from an old run would bounce at its first deferral.
	now, out := time.Now(), cmd.Outgoing
	if due := slices.MaxFunc([]time.Time{cmd.Time, out.NotBefore}, time.Time.Compare); !out.Expires.IsZero() && due.Before(now) {
		out.Expires = now.Add(out.Expires.Sub(due))
	}
	cmd.Time = earlier(cmd.Time, now)
	// A shard that remembers the ID takes a Deliver for a repeat, whether it comes before or after this one.
	forget := storage.Confirm{IDs: []covey.DeliveryID{cmd.ID}}
	results, err := m.Mail.Apply(ctx, m.To.Shard, forget, cmd, forget)
	if err != nil {
		return nil, storeError(m.To.Shard, err)
	}
	return results[1].Err, nil
}

// An outboundKey identifies an outbound message of an account across shards and restores. The values
// are persisted.
type outboundKey [8]byte

func keyOf(m *storage.OutgoingMessage) outboundKey {
	sum := sha256.Sum256([]byte(m.ID.String() + " " + m.Sender))
	return outboundKey(sum[:len(outboundKey{})])
}

// An outboundLog remembers the outbound messages that merges have handled. Without it, a message that
// has been sent or removed since would be queued again. It is stored as a list of keys, oldest first,
// in ImportRecords named outboundLogPrefix and a number.
type outboundLog struct {
	keys    []byte
	logged  map[outboundKey]bool // by earlier merges
	queued  map[outboundKey]bool // in the cluster now
	changed bool
}

const (
	outboundLogPrefix  = "restored-outbound/"
	maxOutboundRecords = 32 // the oldest keys beyond 65,536 are forgotten
)

func (m *merge) readOutboundLog(ctx context.Context) (*outboundLog, error) {
	l := &outboundLog{logged: map[outboundKey]bool{}, queued: map[outboundKey]bool{}}
	if m.To.ID == 0 {
		return l, nil
	}
	err := m.Mail.Records(ctx, m.To, func(r storage.Record) error {
		if r.Kind == storage.ImportRecord && strings.HasPrefix(r.Key, outboundLogPrefix) {
			for b := r.Value; len(b) >= len(outboundKey{}); b = b[len(outboundKey{}):] {
				l.logged[outboundKey(b)], l.keys = true, append(l.keys, b[:len(outboundKey{})]...)
			}
		}
		return nil
	})
	if err != nil {
		return nil, storeError(m.To.Shard, err)
	}
	// The mail of an account that was purged and created again is still in its former shard.
	for _, shard := range slices.Compact([]covey.ShardID{m.To.Shard, m.shard}) {
		err := m.Mail.Outgoing(ctx, shard, func(msg *storage.OutgoingMessage) error {
			if msg.Account == m.To.ID || msg.Account == m.account {
				l.queued[keyOf(msg)] = true
			}
			return nil
		})
		if err != nil && (shard == m.To.Shard || !isMissingShard(err)) {
			return nil, storeError(shard, err)
		}
	}
	return l, nil
}

func (l *outboundLog) add(key outboundKey) {
	if !l.logged[key] {
		l.keys, l.changed = append(l.keys, key[:]...), true
	}
}

func (l *outboundLog) save(ctx context.Context, mail *transfer.Client, a transfer.Account) error {
	if !l.changed {
		return nil
	}
	var cmds []storage.Command
	for part := range slices.Chunk(l.keys[max(len(l.keys)-maxOutboundRecords*storage.MaxRecordValue, 0):], storage.MaxRecordValue) {
		key := outboundLogPrefix + strconv.FormatInt(int64(len(cmds)), maxOutboundRecords) // one digit, so that keys sort by number
		change := storage.RecordChange{Kind: storage.ImportRecord, Key: key, Value: part}
		cmds = append(cmds, storage.ChangeRecords{Account: a.ID, Time: time.Now(), Changes: []storage.RecordChange{change}, LimitPerKind: true})
	}
	results, err := mail.ApplyIdempotent(ctx, a.Shard, cmds...)
	for _, r := range results {
		err = cmp.Or(err, r.Err)
	}
	if err != nil {
		return storeError(a.Shard, err)
	}
	return nil
}
