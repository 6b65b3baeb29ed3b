package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2/imapclient"

	"github.com/covey-mail/covey/internal/thirdparty"
)

var keepAliveRow = row{
	name: "keepalive",
	what: "time until the next TCP keepalive to a client in IMAP IDLE",
	run:  runKeepAlive,
}

func runKeepAlive(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", 1)
	s, err := l.covey(ctx, accounts)
	if err != nil {
		return nil, err
	}
	conn, err := net.Dial("tcp", s.Addr["imap"])
	if err != nil {
		return nil, err
	}
	c := imapclient.New(conn, nil)
	defer c.Close()
	if err := c.Login(accounts[0].Address, password(accounts[0])).Wait(); err != nil {
		return nil, err
	}
	if _, err := c.Idle(); err != nil {
		return nil, err
	}
	if err := pause(ctx, time.Second); err != nil { // until the last reply has been acknowledged
		return nil, err
	}
	left, err := serverKeepAlive(conn)
	return []figure{
		{Name: "time between keepalives", Value: left.Round(15 * time.Second).Seconds(), Unit: "s", Goal: 600, Note: "the kernel's timer, rounded to 15 s"},
	}, err
}

// serverKeepAlive reads the keepalive timer of the other end of a local connection.
func serverKeepAlive(client net.Conn) (time.Duration, error) {
	const keepAliveTimer, tick = "02:", 10 * time.Millisecond
	port := func(a net.Addr) string { return fmt.Sprintf(":%04X", a.(*net.TCPAddr).Port) }
	v4, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return 0, err
	}
	v6, _ := os.ReadFile("/proc/net/tcp6") // missing without IPv6
	for line := range strings.Lines(string(v4) + string(v6)) {
		f := strings.Fields(line)
		if len(f) < 6 || !strings.HasSuffix(f[1], port(client.RemoteAddr())) || !strings.HasSuffix(f[2], port(client.LocalAddr())) {
			continue
		}
		if digits, ok := strings.CutPrefix(f[5], keepAliveTimer); ok {
			ticks, err := strconv.ParseInt(digits, 16, 64)
			return time.Duration(ticks) * tick, err
		}
	}
	return 0, errors.New("the server's socket has no keepalive timer")
}
