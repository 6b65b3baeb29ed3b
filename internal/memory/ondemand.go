package memory

import "context"

// A Portion caps how much of a Budget one kind of work can reserve. A nil Portion is unlimited.
type Portion struct{ own, whole *Budget }

// Portion returns a new Portion of one nth of the budget.
func (b *Budget) Portion(n int64) *Portion {
	if b == nil {
		return nil
	}
	return &Portion{own: New(b.limit/n, b.wait), whole: b}
}

// An OnDemand is a reservation that is made only if an operation turns out to need it. It is not safe
// for concurrent use.
type OnDemand struct {
	portion    *Portion
	bytes      int64
	reserved   bool
	own, whole *Reservation
}

// OnDemand prepares a reservation of n bytes, or of the whole portion if that is less.
func (p *Portion) OnDemand(n int64) *OnDemand { return &OnDemand{portion: p, bytes: n} }

// Reserve makes the reservation unless that has been done. It waits like Budget.Reserve, and its only
// error is ErrExhausted.
func (d *OnDemand) Reserve(ctx context.Context) error {
	p := d.portion
	if d.reserved || p == nil {
		d.reserved = true
		return nil
	}
	own, err := p.own.Reserve(ctx, d.bytes)
	if err != nil {
		p.whole.mu.Lock()
		defer p.whole.mu.Unlock()
		p.whole.deferred++ // a portion has no metrics of its own
		return ErrExhausted
	}
	d.whole, err = p.whole.ReserveAhead(ctx, min(d.bytes, p.own.limit), p.whole.wait)
	if err != nil {
		own.Release()
		return ErrExhausted
	}
	d.own = own
	d.reserved = true
	return nil
}

// Reserved reports whether Reserve has succeeded.
func (d *OnDemand) Reserved() bool { return d.reserved }

// Release releases the reservation, if it was made. It may be called more than once.
func (d *OnDemand) Release() {
	d.whole.Release()
	d.own.Release()
}

type onDemandKey struct{}

// Attach returns a context with which Demand makes the reservation.
func (d *OnDemand) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, onDemandKey{}, d)
}

// Demand makes the reservation that is attached to ctx, if there is one. Code that finds its result
// growing large calls it on behalf of its caller, who knows how long the result is kept.
func Demand(ctx context.Context) error {
	if d, ok := ctx.Value(onDemandKey{}).(*OnDemand); ok {
		return d.Reserve(ctx)
	}
	return nil
}
