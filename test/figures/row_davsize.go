package main

import (
	"context"
	crand "crypto/rand"
	"crypto/rsa"
	"fmt"
	"strings"
	"time"
)

var davUnchangedRow = row{
	name: "dav-unchanged",
	what: "time to sync an unchanged calendar of 10,000 events, relative to one of 100",
	run:  runDAVUnchanged,
}

var contactsIntakeRow = row{
	name: "contacts-intake",
	what: "intake rate of signed mail with all checks for a user with 5,000 contacts, relative to none",
	run:  runContactsIntake,
}

func runDAVUnchanged(ctx context.Context, l *lab) ([]figure, error) {
	s, err := l.davCovey(ctx)
	if err != nil {
		return nil, err
	}
	var tokens [2]string
	for i, count := range []int{l.fullOrShort(10_000, 200), 100} {
		d := s.devices[i]
		if err := d.upload(ctx, d.Calendars+"default/", generateObjects(count, davEvent)); err != nil {
			return nil, err
		}
		if _, tokens[i], err = d.changes(ctx, d.Calendars+"default/", ""); err != nil {
			return nil, err
		}
	}
	var took [2][]float64
	for round := range l.numRounds(1000) {
		for _, i := range []int{round % 2, 1 - round%2} {
			d := s.devices[i]
			d.waited = 0
			changed, _, err := d.changes(ctx, d.Calendars+"default/", tokens[i])
			if err != nil {
				return nil, err
			}
			if len(changed) > 0 {
				return nil, fmt.Errorf("an unchanged calendar has %d changes", len(changed))
			}
			took[i] = append(took[i], 1000*d.waited.Seconds())
		}
	}
	return []figure{
		{Name: "large vs. small calendar", Value: median(took[0]) / median(took[1]), Goal: 1.5, Most: true},
		{Name: "large calendar", Value: median(took[0]), Unit: "ms"},
		{Name: "small calendar", Value: median(took[1]), Unit: "ms"},
	}, nil
}

func runContactsIntake(ctx context.Context, l *lab) ([]figure, error) {
	key, err := rsa.GenerateKey(crand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	resolver, err := l.serveSenderDNS(&key.PublicKey)
	if err != nil {
		return nil, err
	}
	messages, err := signedMessages(key, 400)
	if err != nil {
		return nil, err
	}
	s, err := l.davCovey(ctx, "COVEY_INBOUND_TRUSTED=", "COVEY_OUTBOUND_RESOLVER="+resolver)
	if err != nil {
		return nil, err
	}
	d := s.devices[0]
	if err := d.upload(ctx, d.AddressBooks+"default/", generateObjects(l.fullOrShort(5000, 100), davCard)); err != nil {
		return nil, err
	}
	// Contacts are searched only for the senders of spam, so the filter learns half of the load as spam.
	accounts := davAccounts()
	if err := l.trainFilter(ctx, s.server, accounts[2].Address, messages); err != nil {
		return nil, err
	}
	var rates [2][]float64
	for round := range l.numRounds(9) {
		for _, i := range []int{round % 2, 1 - round%2} {
			load := signedLoad{accounts: accounts[i : i+1], messages: messages, conns: l.numConns(16)}
			rate, err := load.run(ctx, s.Addr["smtp"], l.loadDuration(2*time.Second, time.Second))
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], rate)
		}
	}
	out, err := s.node.Covey(ctx, "", "trace", "--limit", "50")
	if err != nil {
		return nil, err
	}
	if !strings.Contains(out, "spam above") {
		return nil, fmt.Errorf("no message was spam:\n%s", out)
	}
	return []figure{
		{Name: "with contacts vs. without", Value: medianRatio(rates[0], rates[1]), Goal: 0.9},
		{Name: "with contacts", Value: median(rates[0]), Unit: "/s", Note: listValues(rates[0])},
		{Name: "without", Value: median(rates[1]), Unit: "/s", Note: listValues(rates[1])},
	}, nil
}
