package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
)

var everyoneRow = row{
	name: "everyone",
	what: "time for a message to everyone in a domain of 10,000, relative to a list of the same members",
	run:  runEveryone,
}

// runEveryone has a member post to the two lists in turns. Both are for members only. An account is
// changed before each message, so that no message finds the domain's accounts in the cache.
func runEveryone(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", l.fullOrShort(10_000, 200))
	s, err := l.covey(ctx, accounts)
	if err != nil {
		return nil, err
	}
	c := admin.NewClient(s.node.Data)
	defer c.Close()
	lists := []admin.Alias{{Address: "all@" + thirdparty.Domain, Everyone: new(true)}, {Address: "staff@" + thirdparty.Domain, MembersOnly: new(true)}}
	for _, a := range accounts {
		lists[1].Targets = append(lists[1].Targets, a.Address)
	}
	for _, list := range lists {
		if _, err := ops.AliasAdd.Call(ctx, c, list); err != nil {
			return nil, err
		}
	}
	var millis [2][]float64
	rounds := l.numRounds(20)
	for n := range 2 * (rounds + 1) {
		if _, err := ops.UserSet.Call(ctx, c, admin.UserRequest{Address: accounts[0].Address, Quota: new(int64(1<<30 + n))}); err != nil {
			return nil, err
		}
		which := (n + n/2) % 2 // each list goes first in every other round
		took, err := timePost(ctx, c, s.Addr["submission"], accounts[0], lists[which].Address)
		if err != nil {
			return nil, err
		}
		if n >= 2 { // the first round creates the mailboxes
			millis[which] = append(millis[which], took.Seconds()*1000)
		}
	}
	for _, a := range []thirdparty.Account{accounts[1], accounts[len(accounts)/2], accounts[len(accounts)-1]} {
		if u, err := ops.UserShow.Call(ctx, c, admin.Name{Name: a.Address}); err != nil {
			return nil, err
		} else if want := 2 * (rounds + 1); int(u.Messages) != want {
			return nil, fmt.Errorf("%s has %d messages, want %d", a.Address, u.Messages, want)
		}
	}
	return []figure{{
		Name: "message to everyone vs. a list of the same members", Value: medianRatio(millis[0], millis[1]), Unit: "×", Goal: 1.2, Most: true,
		Note: fmt.Sprintf("%s ms and %s ms for %d members; median of %d pairs", number(median(millis[0])), number(median(millis[1])), len(accounts), rounds),
	}}, nil
}

// timePost submits a message of 8 KiB, and returns the time from MAIL until no copy is queued.
func timePost(ctx context.Context, node *admin.Client, submission string, from thirdparty.Account, to string) (time.Duration, error) {
	c, err := mailclient.Server{Addr: submission}.Connect()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if _, err := c.Ask("EHLO client.example.net", "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+from.Address+"\x00"+password(from)))); err != nil {
		return 0, err
	}
	began := time.Now()
	text := fmt.Sprintf("From: %s\r\nTo: %s\r\nSubject: %d\r\n\r\n", from.Address, to, began.UnixNano()) + strings.Repeat(strings.Repeat("x", 62)+"\r\n", 128)
	if _, err := c.Ask("MAIL FROM:<"+from.Address+">", "RCPT TO:<"+to+">", "DATA", text+"."); err != nil {
		return 0, err
	}
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for ; ; <-tick.C {
		if queue, err := ops.QueueList.Call(ctx, node, admin.QueueRequest{Limit: 1}); err != nil || queue.Total == 0 {
			return time.Since(began), err
		}
	}
}
