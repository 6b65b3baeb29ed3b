package submission

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
)

// Directory reports which addresses a user may send as. It is implemented by *directory.Service.
type Directory interface {
	Owns(ctx context.Context, id covey.AccountID, from covey.Address) (bool, error)
}

// A sharingDirectory also knows the delegates who may send as a shared mailbox.
type sharingDirectory interface {
	MaySendAs(ctx context.Context, id covey.AccountID, from covey.Address) (bool, error)
}

var _ sharingDirectory = (*directory.Service)(nil)

// A SenderError reports that a user may not send as an address. Its kind is covey.Denied.
type SenderError struct {
	From     covey.Address
	Disabled bool // From is the user's own address, but sending is disabled for the account
}

// Error implements error.
func (e *SenderError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the error kind and a covey.Bound that can be shown to the user.
func (e *SenderError) Unwrap() error {
	if e.Disabled {
		return userError(covey.Denied, "sending is disabled for your account")
	}
	return userError(covey.Denied, "you are not allowed to send as %s", e.From)
}

// userError returns an error whose text can be shown to the user.
func userError(kind covey.Kind, format string, args ...any) error {
	return covey.Errorf(kind, "%w", covey.Boundf(format, args...))
}

// CheckSender returns a *SenderError if the user may not send from the given address, and the errors
// of directory.Hosting.CheckSending for the domains of the user and the address. Any other error means
// that the directory lookup failed. For a shared mailbox, the rights of the delegate count.
func CheckSender(ctx context.Context, dir Directory, user *directory.Account, from covey.Address) error {
	actor, check := user.Actor(), dir.Owns
	if d, ok := dir.(sharingDirectory); ok {
		check = d.MaySendAs
	}
	allowed, err := check(ctx, actor.ID, from)
	if err != nil {
		return err
	}
	if !allowed {
		err = &SenderError{From: from, Disabled: from.Key() == actor.Address.Key()}
	}
	service, ok := dir.(*directory.Service)
	if !ok {
		return err
	}
	// Only those who may use an address learn the state of its domain.
	hosting := directory.Hosting{Directory: service}
	return cmp.Or(hosting.CheckSending(actor.Address.Domain), hosting.CheckSending(user.Address.Domain), err, hosting.CheckSending(from.Domain))
}

// A Resolver looks up recipients. It is implemented by *delivery.Service, which documents the methods.
type Resolver interface {
	Recipient(ctx context.Context, to covey.Address) (delivery.Recipient, error)
	Outside(from covey.AccountID, to covey.Address, others int) (delivery.Recipient, error)
}

// A TransactionResolver is a Resolver that takes the rest of the transaction into account. Recipients
// uses RecipientFor instead of Recipient if its Resolver has that method.
type TransactionResolver interface {
	RecipientFor(ctx context.Context, to covey.Address, user *directory.Account, earlier []delivery.Recipient) (delivery.Recipient, error)
}

var _ TransactionResolver = (*delivery.Service)(nil)

// A RecipientError reports that a recipient was rejected or deferred.
type RecipientError struct {
	To  covey.Address
	Err error
}

// Error implements error.
func (e *RecipientError) Error() string { return fmt.Sprintf("to %s: %v", e.To, e.Err) }

// Unwrap returns the cause.
func (e *RecipientError) Unwrap() error { return e.Err }

// Recipients builds the recipient list of one message. Anyone may send to a local address. Only an
// authenticated user may send to external addresses, subject to the hourly rate limit.
type Recipients struct {
	Resolver Resolver
	User     *directory.Account   // nil if the sender is not authenticated
	From     covey.Address        // the envelope sender
	Max      int                  // maximum length of List
	List     []delivery.Recipient // without duplicates
	external int                  // number of external recipients in List

	AnySender bool // as in delivery.Submission

	Rules *delivery.RuleCheck // optional; the caller passes it on in delivery.Envelope
}

// Add resolves a recipient and appends it to List, unless it is already there. It returns the
// recipient's index. The error is covey.Limit if List is full, and otherwise a *RecipientError.
func (r *Recipients) Add(ctx context.Context, to covey.Address) (int, error) {
	if i := slices.IndexFunc(r.List, func(have delivery.Recipient) bool { return have.Is(to) }); i >= 0 {
		return i, nil
	}
	if len(r.List) == r.Max {
		return 0, userError(covey.Limit, "too many recipients (the limit is %d)", r.Max)
	}
	rcpt, err := r.resolve(ctx, to)
	var local *delivery.Recipient
	if err == nil {
		local = &rcpt
	}
	if err := r.Rules.Recipient(to, local); err != nil { // it also hides whether the address exists
		return 0, &RecipientError{to, err}
	}
	external := r.User != nil && errors.Is(err, covey.Denied)
	if external {
		rcpt, err = r.Resolver.Outside(r.User.Actor().ID, to, r.external)
	}
	if err == nil {
		err = rcpt.Admit(ctx, r.From, r.User, r.List)
	}
	if err == nil && r.AnySender { // a restricted alias may yet reject the author, and with it the transaction
		err = rcpt.Admit(ctx, r.From, nil, r.List)
	}
	if err == nil && external {
		r.external++
	}
	if err != nil {
		return 0, &RecipientError{to, err}
	}
	r.List = append(r.List, rcpt)
	return len(r.List) - 1, nil
}

func (r *Recipients) resolve(ctx context.Context, to covey.Address) (delivery.Recipient, error) {
	if t, ok := r.Resolver.(TransactionResolver); ok {
		return t.RecipientFor(ctx, to, r.User, r.List)
	}
	return r.Resolver.Recipient(ctx, to)
}
