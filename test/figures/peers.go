package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/covey-mail/covey/internal/thirdparty"
)

// forPeers returns o with the defaults of the peers subcommand applied.
func (o options) forPeers() (options, error) {
	full := options{duration: 20 * time.Second, rounds: 3, conns: 64, users: 1000, readers: 1000}
	if o.short {
		full = options{duration: time.Second, rounds: 1, conns: 16, users: 100, readers: 64}
	}
	o.duration = cmp.Or(o.duration, full.duration)
	o.rounds = cmp.Or(o.rounds, full.rounds)
	o.conns = cmp.Or(o.conns, full.conns)
	o.users = cmp.Or(o.users, full.users)
	o.readers = cmp.Or(o.readers, full.readers)
	if o.readers < 4*o.conns {
		return o, fmt.Errorf("%d connections need at least %d readers: a POP3 mailbox allows only one session at a time", o.conns, 4*o.conns)
	}
	return o, nil
}

// peers compares one Covey node with Postfix's smtp-sink, which discards mail, and with Dovecot,
// which stores it in Maildirs. In each round, all servers get the same load in turn. The output has
// median rates, the lowest ratio, and the CPU time and bytes written per message. If a server is
// not available, the output says so and that server's contests are skipped.
func peers(ctx context.Context, o options, w io.Writer) (err error) {
	if o, err = o.forPeers(); err != nil {
		return err
	}
	b, err := newBuild(o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.remove()) }()
	l := &lab{options: o, row: "peers", dir: b.dir, bin: b.bin}
	defer l.stopAll()
	accounts := append(thirdparty.Accounts("user", o.users), thirdparty.Accounts("reader", o.readers)...)
	servers, missing := l.startAll(ctx, accounts)
	if servers["covey"] == nil {
		return missing
	}
	fmt.Fprintf(w, "%s\n%d × %v each, %d connections, messages of 8 KiB, %d accounts\n\n",
		b.machine(), o.rounds, o.duration, o.conns, o.users)
	if missing != nil {
		fmt.Fprintf(w, "skipped: %v\n", missing)
	}
	g := &scoreboard{lab: l, servers: servers, seed: uint64(time.Now().UnixNano())}
	if err := g.runAll(ctx); err != nil {
		return err
	}
	return g.print(w)
}

// startAll starts the available servers. The error lists those that could not be started.
func (l *lab) startAll(ctx context.Context, accounts []thirdparty.Account) (map[string]*server, error) {
	servers := make(map[string]*server)
	var missing []error
	add := func(s *server, err error) {
		if err != nil {
			missing = append(missing, err)
			return
		}
		servers[s.Name] = s
	}
	add(l.smtpSink(ctx))
	add(l.dovecot(ctx, accounts))
	add(l.covey(ctx, accounts))
	return servers, errors.Join(missing...)
}

func (l *lab) smtpSink(ctx context.Context) (*server, error) {
	return l.track(peerServer(thirdparty.StartSMTPSink(ctx, l.prefix)))
}

func (l *lab) dovecot(ctx context.Context, accounts []thirdparty.Account) (*server, error) {
	return l.track(peerServer(thirdparty.StartDovecot(ctx, filepath.Join(l.dir, "dovecot"), accounts)))
}

// track registers a server to be stopped when the row ends.
func (l *lab) track(s *server, err error) (*server, error) {
	if err == nil {
		l.stops = append(l.stops, s.Stop)
	}
	return s, err
}
