package filter

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// reject carries out a script's reject or ereject action. Unless the sender can be notified, it keeps
// the message in Trash, or in Junk if it was going there.
func (x *run) reject(a *rules.Rejection) {
	folder := x.rcpt.Mailbox
	if !x.decision.Junk {
		folder = specialFolder(x.r, x.rcpt.Account, storage.DefaultFolder{Name: rules.Trash, Use: storage.Trash})
	}
	out := &storage.Actions{Copies: []storage.FiledCopy{{Mailbox: folder}}}
	e := event{name: fixedtext.ScriptRejected, detail: "the sender is notified"}
	if notice, err := x.rejectionNotice(a); err == nil {
		out.Notice = notice
		x.releaseForwards()
	} else if e.detail = fmt.Sprintf("filed in %.100s without a notice: ", folder); isPolicy(err) {
		e.detail += textclean.Excerpt(err.Error(), maxExplanation)
	} else {
		e.detail, e.err = e.detail+explain(&serverError{err}), err
	}
	x.filed.Actions, x.events = out, append(x.events, e)
	x.m.added += filedSize(&x.filed)
}

// isPolicy reports whether an error is a decision rather than a failure of the server.
func isPolicy(err error) bool {
	return slices.Contains([]covey.Kind{covey.Denied, covey.Limit, covey.NotFound, covey.Invalid}, covey.KindOf(err))
}

// rejectionNotice returns the record of a pending notice to the sender, or the reason why there is none.
// The record does not expire, because it stands in for the message.
func (x *run) rejectionNotice(a *rules.Rejection) (*storage.RecordChange, error) {
	switch report := inbound.ReadReport(x.received); {
	case x.cfg.AdmitRejection == nil:
		return nil, covey.Errorf(covey.Denied, "notices are not available")
	case x.decision.Spam:
		return nil, covey.Errorf(covey.Denied, "the message is spam")
	case x.submitter == 0 && (report.SPF.Result != inbound.Pass || report.SPF.Helo):
		return nil, covey.Errorf(covey.Denied, "the sender neither logged in nor passed SPF")
	case a.Extended && delivery.DeclinesBounces(x.received):
		return nil, covey.Errorf(covey.Denied, "the sender's NOTIFY parameter excludes bounces")
	}
	raw, err := x.m.content.header()
	if err != nil {
		return nil, err
	}
	l := rules.Letter{Sender: x.in.Sender, Summary: x.m.Summary, Heading: x.m.Heading, Raw: raw}
	if l.Automatic() {
		return nil, covey.Errorf(covey.Denied, "the message is automatic or list mail")
	}
	n := rejection{
		Rejection: delivery.Rejection{Account: x.rcpt.Account, Received: x.m.cmd.Time, Sender: x.in.Sender, SenderAccount: x.submitter},
		action:    *a, subject: textclean.Excerpt(l.Summary.Header.SubjectText(), rules.MaxText), header: identifyingFields(raw),
	}
	if n.Recipient, err = x.addressedAs(raw); err != nil {
		return nil, err
	}
	defer x.m.charge(time.Now())
	ctx, cancel := context.WithTimeout(context.Background(), min(waitTimeout, commandTimeout-x.m.spent))
	defer cancel()
	if err := x.cfg.AdmitRejection(ctx, &n.Rejection); err != nil {
		return nil, err
	}
	return &storage.RecordChange{Kind: storage.ReplyRecord, Key: rejectionPrefix + x.m.cmd.ID.String(), Value: n.encode(), Conditional: true}, nil
}

// rejectionPrefix precedes the delivery ID in the key of a pending rejection. No sender's key looks like this.
const rejectionPrefix = "reject "

// addressedAs returns the address that the sender wrote to. A notice names no other, because that would
// disclose the members of an alias or the target of a forward.
func (x *run) addressedAs(header []byte) (covey.Address, error) {
	// Each local redirect has put a Delivered-To field above Covey's Received field.
	first := ""
	for name, field := range rawheader.Fields(header) {
		if name != "Delivered-To" {
			break
		}
		first = rawheader.Value(field)
	}
	if first == "" {
		return x.in.Recipient, nil
	}
	h := &x.m.Summary.Header
	named := slices.ContainsFunc(slices.Concat(h.To, h.Cc), func(a message.Address) bool { return strings.EqualFold(a.Mailbox+"@"+a.Host, first) })
	if !named {
		return covey.Address{}, covey.Errorf(covey.Denied, "the message was redirected by an account that it was not addressed to")
	}
	return covey.ParseAddress(first)
}

// Limits on the header fields that a notice returns, in bytes. With rules.MaxReason, they keep a pending
// notice below storage.MaxRecordValue.
const (
	maxReturnedField  = 998
	maxReturnedHeader = 5000
)

// identifyingFields returns the fields by which a sender recognizes a message. Trace fields are left
// out, because they show where the message went.
func identifyingFields(header []byte) string {
	wanted := []string{"from", "sender", "to", "cc", "subject", "date", "message-id", "in-reply-to"}
	var b bytes.Buffer
	for name, field := range rawheader.Fields(header) {
		i := slices.Index(wanted, strings.ToLower(name))
		if i >= 0 && len(field) <= maxReturnedField && b.Len()+len(field) <= maxReturnedHeader {
			wanted = slices.Delete(wanted, i, i+1)
			b.WriteString(field)
		}
	}
	return b.String()
}

// processRejection sends a pending notice of a rejection and deletes its record. The notice stays pending
// after any error, unless one of the accounts no longer exists.
func (p *Replier) processRejection(ctx context.Context, id covey.ShardID, pending storage.Owed) error {
	key := recordID{pending.Account, pending.Key}
	p.mu.Lock()
	_, waits := p.postponed[key]
	p.mu.Unlock()
	if waits {
		return nil
	}
	n, err := decodeRejection(pending.Value)
	if n.Account = pending.Account; err == nil {
		err = p.sendRejection(ctx, &n, pending.Key)
	}
	log := p.cfg.Logger.With("shard", uint32(id), "account", uint64(pending.Account),
		"delivery", strings.TrimPrefix(pending.Key, rejectionPrefix), "to", n.Sender.String())
	switch {
	case errors.Is(err, covey.NotFound):
		log.Warn("rejection notice dropped", "err", err)
	case err != nil:
		p.mu.Lock()
		p.postponed[key] = p.cfg.Now().Add(retryDelay)
		p.mu.Unlock()
		if !errors.Is(err, covey.Limit) { // a customer's plan is no failure of the node
			job.Fail(ctx, err)
		}
		log.Warn("rejection notice delayed", "err", err)
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, covey.Unknown) {
			return err // an account that times out belongs in the queue of retries
		}
		return nil
	default:
		log.Info("rejection notice")
	}
	return p.cfg.Mailboxes.Account(pending.Account, id, 0).ChangeRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: storage.ReplyRecord, Key: pending.Key})
}

func (p *Replier) sendRejection(ctx context.Context, n *rejection, key string) error {
	if p.cfg.NotifyRejection == nil {
		return covey.Errorf(covey.Unavailable, "notices are not available")
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	hash := sha256.Sum256(fmt.Appendf(nil, "%s %d", key, n.Account)) // unlike pendingHash, it survives a move of the account
	return p.cfg.NotifyRejection(ctx, n.Rejection, n.compose(hex.EncodeToString(hash[16:]), p.cfg.Hostname, p.cfg.Now()), [16]byte(hash[:16]))
}
