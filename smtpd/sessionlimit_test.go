package smtpd

import (
	"net"
	"testing"
)

// An officeListener makes its clients appear to be on another host.
type officeListener struct{ net.Listener }

func (l officeListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return peer{c, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}}, nil
}

func TestSessionLimitExemptsLocalHost(t *testing.T) {
	r := newRig(t, func(c *Config) { c.PerUser = 1 })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	const local, remote = Submission, Submissions
	r.serve(remote, officeListener{l})
	r.loggedIn(local)
	r.loggedIn(remote)
	r.loggedIn(local)
	r.ready(remote).run("> AUTH PLAIN " + plainIR + "\n< 421 4.7.0\n<EOF")
}
