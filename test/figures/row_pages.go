package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var pagesRow = row{
	name: "pages",
	what: "memory for 1,000 open webmail pages, and how soon new mail appears in a page",
	run:  runPages,
}

// An openPage simulates a browser that displays the Inbox.
type openPage struct {
	http.Client
	base    string
	changed chan struct{} // receives a value when the server notifies the page of a change
	err     chan error    // receives the error that ended the event stream
}

func runPages(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", l.numConns(l.fullOrShort(1000, 20)))
	t := &idleTest{lab: l}
	if err := t.fillAndRestart(ctx, accounts, "COVEY_LISTEN_HTTPS=127.0.0.1:0"); err != nil {
		return nil, err
	}
	before, err := t.settle(ctx)
	if err != nil {
		return nil, err
	}
	pages := make([]*openPage, len(accounts))
	ctx, stop := context.WithCancel(ctx)
	var open sync.WaitGroup
	defer open.Wait()
	defer stop()
	for i, a := range accounts {
		p, err := openBrowser("https://"+t.node.node.Addr("https"), a.Address)
		if err != nil {
			return nil, fmt.Errorf("open webmail as %s: %w", a.Address, err)
		}
		pages[i] = p
		open.Go(func() { p.listen(ctx) })
	}
	with, err := t.settle(ctx)
	if err != nil {
		return nil, err
	}
	for i, p := range pages {
		select {
		case err := <-p.err:
			return nil, fmt.Errorf("the event stream for %s broke: %w", accounts[i].Address, err)
		default:
		}
	}
	var shown []float64
	for i := range l.fullOrShort(200, 5) {
		at := i % len(pages)
		took, err := t.timeToShow(pages[at], accounts[at].Address, fmt.Sprintf("news %d", i))
		if err != nil {
			return nil, err
		}
		shown = append(shown, float64(took.Microseconds())/1000)
	}
	return []figure{
		{Name: "memory of open pages", Value: with - before, Unit: "MiB", Goal: 100, Most: true, Note: fmt.Sprintf("%d browsers, HTTP/2", len(pages))},
		{Name: "from 250 to the new row in an open page, median", Value: median(shown), Unit: "ms", Goal: 200, Most: true, Note: "excludes browser rendering"},
		{Name: "node without sessions", Value: before, Unit: "MiB"},
	}, nil
}

// openBrowser logs in and loads the message list.
func openBrowser(base, user string) (*openPage, error) {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	p := &openPage{base: base, changed: make(chan struct{}, 1), err: make(chan error, 1)}
	p.Jar = jar
	p.Transport = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}
	password, _, _ := strings.Cut(user, "@")
	login, err := p.PostForm(p.base+"/login", url.Values{"user": {user}, "password": {password}})
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(io.Discard, login.Body)
	if err = errors.Join(err, login.Body.Close()); err != nil || login.Request.URL.Path != "/" {
		return nil, fmt.Errorf("%s at %s: %w", login.Status, login.Request.URL, err)
	}
	return p, nil
}

// listen receives notifications until ctx ends, reconnecting when the server ends a stream
// normally. A broken stream is an error. A real browser would silently reconnect and reload, which
// would hide the extra load on the node.
func (p *openPage) listen(ctx context.Context) {
	defer p.CloseIdleConnections()
	for ctx.Err() == nil {
		if err := p.stream(ctx); err != nil && ctx.Err() == nil {
			p.err <- err
			return
		}
	}
}

func (p *openPage) stream(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.base+"/events", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := p.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		if lines.Text() == "data: news" {
			select {
			case p.changed <- struct{}{}:
			default: // a notification is already pending
			}
		}
	}
	return lines.Err() // the server ends each stream after a few minutes
}

// timeToShow sends a message and returns the time from the 250 reply until the message appears in
// the page's list.
func (t *idleTest) timeToShow(p *openPage, user, subject string) (time.Duration, error) {
	c, err := mailclient.Server{Addr: t.node.Addr["smtp"]}.Connect()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if _, err := c.Ask("EHLO client.example.net", "MAIL FROM:<carol@example.net>", "RCPT TO:<"+user+">", "DATA", "Subject: "+subject+"\r\n\r\ntext\r\n."); err != nil {
		return 0, err
	}
	for began := time.Now(); ; {
		select {
		case err := <-p.err:
			return 0, fmt.Errorf("the event stream for %s broke: %w", user, err)
		case <-p.changed:
		}
		resp, err := p.Get(p.base + "/?fresh=1")
		if err != nil {
			return 0, err
		}
		b, err := io.ReadAll(resp.Body)
		if err = errors.Join(err, resp.Body.Close()); err != nil {
			return 0, err
		}
		if strings.Contains(string(b), subject) {
			return time.Since(began), nil
		}
	}
}
