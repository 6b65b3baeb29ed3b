package pods

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

const senderDomain = "sender.example"

// Ports of the Service.
const (
	smtpPort  = 25
	httpsPort = 443
	imapsPort = 993
	pop3sPort = 995
)

// A client uses one account through the Service. It is not safe for concurrent use.
type client struct {
	cluster *cluster
	address string
	timeout time.Duration // for each reply; 0 for the generous default
	padding int           // bytes that are added to each message

	attempts     int      // numbers the messages, so that a retry is never a duplicate
	acknowledged []string // the messages that were accepted
	outages      []outage
}

// createAccounts creates accounts until every mailbox shard has one, and returns a client for each shard.
func (c *cluster) createAccounts() []*client {
	c.t.Helper()
	c.dns.Set(senderDomain, "A", gateway)
	c.dns.Set(senderDomain, "TXT", `"v=spf1 a -all"`)
	status, err := c.status(c.pods[0])
	check(c.t, err)
	if status.Domains == 0 {
		c.covey("", "domain", "add", domain)
	}
	var clients []*client
	covered := map[covey.ShardID]bool{covey.DirectoryShard: true}
	for i := 0; len(covered) < len(status.Shards); i++ {
		address := fmt.Sprintf("user%d@%s", i, domain)
		c.covey(password+"\n", "user", "add", address)
		var user admin.User
		check(c.t, json.Unmarshal([]byte(c.covey("", "user", "show", address, "--json")), &user))
		if !covered[user.Shard] {
			covered[user.Shard] = true
			clients = append(clients, &client{cluster: c, address: address})
		}
	}
	return clients
}

func (c *client) connect(port int) (*mailclient.Conn, error) {
	addr, err := c.cluster.route(port)
	if err != nil {
		return nil, err
	}
	return mailclient.Server{Addr: addr, TLS: port != smtpPort, Dial: c.timeout, Reply: c.timeout}.Connect()
}

func (c *client) newMessage() string {
	c.attempts++
	header := fmt.Sprintf("From: sender@%s\r\nTo: %s\r\nSubject: message %d\r\n\r\n", senderDomain, c.address, c.attempts)
	return header + randomLines(c.padding) + "Hello.\r\n"
}

func (c *client) smtp() error {
	conn, err := c.connect(smtpPort)
	if err != nil {
		return fmt.Errorf("SMTP: %w", err)
	}
	defer conn.Close()
	message := c.newMessage()
	_, err = conn.Ask("EHLO "+senderDomain, "MAIL FROM:<sender@"+senderDomain+">", "RCPT TO:<"+c.address+">", "DATA", message+".")
	if err != nil {
		return fmt.Errorf("SMTP at %s: %w", conn.Conn.RemoteAddr(), err)
	}
	c.acknowledged = append(c.acknowledged, message)
	return nil
}

func (c *client) pop3() error {
	conn, err := c.connect(pop3sPort)
	if err != nil {
		return fmt.Errorf("POP3: %w", err)
	}
	defer conn.Close()
	// The IMAP session has appended a message, so there is one to retrieve.
	_, err = conn.Ask("USER "+c.address, "PASS "+password, "RETR 1")
	if err == nil {
		_, err = conn.Text()
	}
	if err == nil {
		_, err = conn.Ask("QUIT")
	}
	if err != nil {
		return fmt.Errorf("POP3 at %s: %w", conn.Conn.RemoteAddr(), err)
	}
	return nil
}

// withIMAP logs in and calls session.
func (c *client) withIMAP(session func(*mailclient.Conn) error) error {
	conn, err := c.connect(imapsPort)
	if err != nil {
		return fmt.Errorf("IMAP: %w", err)
	}
	defer conn.Close()
	_, err = conn.IMAP("LOGIN " + c.address + " " + password)
	if err == nil {
		err = session(conn)
	}
	if err != nil {
		return fmt.Errorf("IMAP at %s: %w", conn.Conn.RemoteAddr(), err)
	}
	return nil
}

func (c *client) imap() error {
	return c.withIMAP(func(conn *mailclient.Conn) error {
		message := c.newMessage()
		if _, err := conn.Append("INBOX", message); err != nil {
			return err
		}
		c.acknowledged = append(c.acknowledged, message)
		_, err := conn.IMAP("SELECT INBOX")
		return err
	})
}

// findAcknowledged returns an error unless the account has exactly one intact copy of every
// acknowledged message.
func (c *client) findAcknowledged() error {
	return c.withIMAP(func(conn *mailclient.Conn) error {
		copies := make(map[string]int)
		for _, folder := range []string{"INBOX", "Junk"} {
			view, err := conn.View("EXAMINE", folder, mailclient.Texts)
			if err != nil {
				return err
			}
			for _, m := range view.List {
				copies[m.Text[max(0, strings.LastIndex(m.Text, "From: sender@")):]]++ // without the trace fields
			}
		}
		for _, message := range c.acknowledged {
			if copies[message] != 1 {
				return fmt.Errorf("%s has %d copies of %.100q", c.address, copies[message], message)
			}
		}
		return nil
	})
}

// randomLines returns about size bytes of text that does not compress well.
func randomLines(size int) string {
	var b strings.Builder
	for b.Len() < size {
		b.WriteString(rand.Text() + rand.Text() + "\r\n")
	}
	return b.String()
}
