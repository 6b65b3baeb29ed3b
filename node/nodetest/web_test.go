package nodetest

import (
	"bufio"
	"context"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"testing"

	"github.com/covey-mail/covey/node"
)

// A page hears of new mail through a node that does not have the mail, and goes on hearing of it
// when the node dies that has it.
func TestPageOutlivesLeader(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Configure: func(cfg *node.Config) { cfg.Listen.HTTP = []string{"127.0.0.1:0"} }})
	user := Users()[0]
	home, others := leaderOf(t, c, user)
	front, third := others[0], others[1]
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	tr := new(http.Transport)
	defer tr.CloseIdleConnections()
	browser := http.Client{Jar: jar, Transport: tr}
	resp, err := browser.PostForm(front.web()+"/login", url.Values{"user": {user}, "password": {"secret"}})
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	_ = resp.Body.Close() // the list of mail

	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, front.web()+"/events", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	if resp, err = browser.Do(req); err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	news := func(when string) {
		t.Helper()
		for lines.Scan() {
			if lines.Text() == "data: news" {
				return
			}
		}
		t.Fatalf("no news %s: %v", when, lines.Err())
	}
	news("at first")
	third.send(t, user, "first")
	news("of mail")
	home.Kill()
	news("from the next leader")
	c.WaitFor("mail is taken again", func() bool {
		d, err := third.beginData(user)
		if err != nil {
			return false
		}
		defer d.Close()
		_, err = d.Ask("Subject: later\r\n\r\nx\r\n.")
		return err == nil
	})
	news("of mail after the fault")
}
