package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey/internal/message"
)

// A sink plays the part of all remote mail servers in the demo. It listens on loopback and prints a
// summary of each message instead of delivering it.
type sink struct {
	out  io.Writer
	l    net.Listener
	smtp *smtp.Server
	wg   sync.WaitGroup
}

// sinkNobody is the local part that the sink rejects, so that users can try a bounce.
const sinkNobody = "nobody"

func openSink(out io.Writer) (*sink, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := &sink{out: out, l: l}
	s.smtp = smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &sinkSession{out: out}, nil }))
	s.smtp.Domain, s.smtp.EnableSMTPUTF8 = "elsewhere."+demoDomain, true
	s.smtp.ReadTimeout, s.smtp.WriteTimeout = time.Minute, time.Minute
	s.smtp.ErrorLog = log.New(io.Discard, "", 0)
	s.wg.Go(func() { _ = s.smtp.Serve(l) }) // returns when the sink is closed
	return s, nil
}

func (s *sink) address() string { return s.l.Addr().String() }

// close stops the server and waits for its sessions to end.
func (s *sink) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := s.smtp.Shutdown(ctx)
	s.wg.Wait()
	return err
}

// A sinkSession implements smtp.Session.
type sinkSession struct {
	out  io.Writer
	from string
	to   []string
}

func (s *sinkSession) Reset() { s.from, s.to = "", nil }

func (s *sinkSession) Logout() error { return nil }

func (s *sinkSession) Mail(from string, _ *smtp.MailOptions) error {
	s.from = from
	return nil
}

func (s *sinkSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	if strings.HasPrefix(to, sinkNobody+"@") {
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "No such user here"}
	}
	s.to = append(s.to, "<"+to+">")
	return nil
}

func (s *sinkSession) Data(r io.Reader) error {
	summary, err := message.Parse(r)
	if err != nil {
		return err
	}
	line := fmt.Sprintf("Outbound message from <%s> to %s: %s (%d bytes)", s.from, strings.Join(s.to, ", "), summary.Header.SubjectText(), summary.Size)
	_, err = fmt.Fprintln(s.out, strings.Map(printable, line))
	return err
}

// printable drops characters that a terminal could interpret.
func printable(r rune) rune {
	if !unicode.IsPrint(r) {
		return -1
	}
	return r
}
