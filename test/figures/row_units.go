package main

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/emersion/go-msgauth/dkim"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var unitsRow = row{
	name: "units",
	what: "memory and disk space per account, mailbox, message and shard, for docs/guides/scaling.md",
	run:  runUnits,
}

// A footprint is what a node uses after a clean restart, in bytes.
type footprint struct {
	resident  float64
	directory float64 // on disk
	shards    float64 // their databases
}

// runUnits adds one kind of thing at a time to a node, and divides the growth by their number.
func runUnits(ctx context.Context, l *lab) ([]figure, error) {
	accounts, shards := l.fullOrShort(500_000, 2000), l.fullOrShort(144, 20)
	active, perAccount := l.fullOrShort(5000, 100), l.fullOrShort(5, 2)
	s, err := l.covey(ctx, thirdparty.Accounts("first", 1))
	if err != nil {
		return nil, err
	}
	var sizes []footprint
	deliver := func(messages int) func() error {
		return func() error {
			cfg := l.deliveryConfig(s, active)
			cfg.Seed, cfg.Count = uint64(len(sizes)), int64(messages)
			_, err := l.load(ctx, cfg)
			return err
		}
	}
	for _, grow := range []func() error{
		func() error { return nil },
		func() error {
			_, err := s.node.Covey(ctx, thirdparty.Lines(thirdparty.Accounts("user", accounts)), "user", "import", "-")
			return err
		},
		deliver(active * perAccount), // reaches nearly every active account
		deliver(active * perAccount),
	} {
		if err := grow(); err != nil {
			return nil, err
		}
		var size footprint
		if s, size, err = l.restartAndMeasure(s); err != nil {
			return nil, err
		}
		sizes = append(sizes, size)
	}
	setting := fmt.Sprint("COVEY_CLUSTER_SHARDS=", shards)
	if s, err = l.covey(ctx, thirdparty.Accounts("first", 1), setting); err != nil {
		return nil, err
	}
	_, sharded, err := l.restartAndMeasure(s, setting)
	if err != nil {
		return nil, err
	}
	untrusted, err := l.untrustedMessageBytes(ctx)
	const defaultShards = 16
	first, second := sizes[2].shards-sizes[1].shards, sizes[3].shards-sizes[2].shards
	return []figure{
		{Name: "directory memory per account", Value: (sizes[1].resident - sizes[0].resident) / float64(accounts), Unit: "B"},
		{Name: "directory disk per account", Value: (sizes[1].directory - sizes[0].directory) / float64(accounts), Unit: "B"},
		{Name: "shard database per account with mail", Value: (first - second) / float64(active), Unit: "B"},
		{Name: "shard database per message", Value: second / float64(active*perAccount), Unit: "B"},
		{Name: "shard database per message from an untrusted sender", Value: untrusted, Unit: "B", Note: "signed replies that pass SPF, DKIM and DMARC"},
		{Name: "memory per empty shard", Value: (sharded.resident - sizes[0].resident) / 1024 / float64(shards-defaultShards), Unit: "KiB"},
	}, err
}

// untrustedMessageBytes returns how much the shard databases grow per message from the Internet. Such
// a message costs more, because the results of the sender checks are stored with it.
func (l *lab) untrustedMessageBytes(ctx context.Context) (float64, error) {
	key, err := rsa.GenerateKey(rand.Reader, 1024) // signs quickly; the signature is not in the database
	if err != nil {
		return 0, err
	}
	resolver, err := l.serveSenderDNS(&key.PublicKey)
	if err != nil {
		return 0, err
	}
	env := []string{"COVEY_INBOUND_TRUSTED=", "COVEY_OUTBOUND_RESOLVER=" + resolver}
	accounts := thirdparty.Accounts("user", 32)
	s, err := l.covey(ctx, accounts, env...)
	if err != nil {
		return 0, err
	}
	mail := sizedMail(5000)
	count := l.fullOrShort(5000, 100)
	var sizes [2]footprint // the first round also creates the mailboxes
	for round := range sizes {
		err := inParallel(count, len(accounts), func(i int) error {
			return sendSigned(s, key, accounts[i%len(accounts)].Address, mail(round*count+i))
		})
		if err != nil {
			return 0, err
		}
		if err := s.checkAuthenticated(ctx); err != nil {
			return 0, err
		}
		if s, sizes[round], err = l.restartAndMeasure(s, env...); err != nil {
			return 0, err
		}
	}
	return (sizes[1].shards - sizes[0].shards) / float64(count), nil
}

// sendSigned sends a message of sizedMail over SMTP, as mail from signingDomain.
func sendSigned(s *server, key *rsa.PrivateKey, to, text string) error {
	text = strings.ReplaceAll(text, "example.net", signingDomain)
	var signed strings.Builder
	if err := dkim.Sign(&signed, strings.NewReader(text), &dkim.SignOptions{Domain: signingDomain, Selector: "s", Signer: key}); err != nil {
		return err
	}
	c, err := mailclient.Server{Addr: s.Addr["smtp"]}.Connect()
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Ask("EHLO mail."+signingDomain, "MAIL FROM:<news@"+signingDomain+">", "RCPT TO:<"+to+">", "DATA", signed.String()+".", "QUIT")
	return err
}

// restartAndMeasure restarts a node, so that its databases are checkpointed and its caches empty.
func (l *lab) restartAndMeasure(s *server, env ...string) (*server, footprint, error) {
	s.Stop()
	directory, directoryErr := diskUsed(filepath.Join(s.Dir, "directory.db"))
	shards, shardsErr := diskUsed(filepath.Join(s.Dir, "shards"))
	s, err := l.start(s.Dir, env...)
	if err != nil {
		return nil, footprint{}, err
	}
	resident, _, err := memoryOf(s.PID)
	return s, footprint{resident * (1 << 20), directory, shards}, errors.Join(directoryErr, shardsErr, err)
}
