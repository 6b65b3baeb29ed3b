package nodetest

import (
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

// Dial connects to a service of the node: smtp, submission, lmtp, imap or pop3.
func (n *Node) Dial(service string) (*mailclient.Conn, error) {
	l := n.Config.Listen
	addr := map[string][]string{"smtp": l.SMTP, "submission": l.Submission, "lmtp": l.LMTP, "imap": l.IMAP, "pop3": l.POP3}[service]
	return mailclient.Server{Addr: addr[0]}.Connect()
}

// noHost is the ReplyError code for a connection that failed before the message data was sent.
const noHost = "no host"

// beginData starts an SMTP transaction to the users, and returns a connection ready for the message.
func (n *Node) beginData(users ...string) (*mailclient.Conn, error) {
	d, err := n.Dial("smtp")
	if err != nil {
		return nil, err
	}
	commands := []string{"EHLO client.example.net", "MAIL FROM:<carol@example.net>"}
	for _, u := range users {
		commands = append(commands, "RCPT TO:<"+u+">")
	}
	if _, err := d.Ask(append(commands, "DATA")...); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Send delivers a message with the given subject via SMTP. A *mailclient.ReplyError means that the
// node did not accept it. After any other error, the outcome is unknown.
func (n *Node) Send(to, subject string) error {
	d, err := n.beginData(to)
	if err != nil && mailclient.Code(err) == "" {
		return &mailclient.ReplyError{Code: noHost, Text: err.Error()} // no data was sent
	}
	if err != nil {
		return err
	}
	defer d.Close()
	_, err = d.Ask("Message-ID: <" + subject + "@example.net>\r\nSubject: " + subject + "\r\n\r\nbody of " + subject + "\r\n.")
	_ = d.Write("QUIT") // the outcome is already known
	if mailclient.Code(err) == "451" {
		return errors.New(err.Error()) // 451 means that the outcome is unknown
	}
	return err
}

// A Mail is a message in an INBOX.
type Mail struct {
	UID     covey.UID
	Subject string
}

// Login opens an IMAP session on the node.
func (n *Node) Login(user string) (*mailclient.Conn, error) {
	d, err := n.Dial("imap")
	if err != nil {
		return nil, err
	}
	if _, err := d.IMAP("LOGIN " + user + " secret"); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Inbox returns the messages in a user's INBOX and its UIDVALIDITY, read via IMAP.
func (n *Node) Inbox(user string) (list []Mail, validity uint32, err error) {
	d, err := n.Login(user)
	if err != nil {
		return nil, 0, err
	}
	defer d.Close()
	v, err := d.View("SELECT", "INBOX", mailclient.Subjects)
	for _, m := range v.List {
		list = append(list, Mail{covey.UID(m.UID), m.Subject()})
	}
	return list, v.Validity, err
}

// Maildrop opens a POP3 session on the node.
func (n *Node) Maildrop(user string) (*mailclient.Conn, error) {
	d, err := n.Dial("pop3")
	if err != nil {
		return nil, err
	}
	if _, err := d.Ask("USER "+user, "PASS secret"); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Stat returns the number of messages that the node shows the user via POP3.
func (n *Node) Stat(user string) (int, error) {
	d, err := n.Maildrop(user)
	if err != nil {
		return 0, err
	}
	defer d.Close()
	list, err := d.Drops()
	_, _ = d.Ask("QUIT") // nothing was deleted
	return len(list), err
}
