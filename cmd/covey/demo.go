package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"text/template"
	"time"
	"unicode"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey/cmd/covey/internal/demo"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

type demoCmd struct {
	Nodes int    `help:"Number of nodes: 1 or 3. Three nodes are separate processes that receive a trickle of mail, and you can kill and restart them." default:"1" placeholder:"N"`
	Keep  string `help:"Keep the data in this directory instead of a temporary one." placeholder:"DIR"`
	Log   bool   `help:"Show the log of each node."`
}

const (
	demoDomain    = demo.Domain
	demoHostname  = "mail." + demoDomain
	demoPassword  = demo.Password
	demoOffset    = 10000
	demoDirPrefix = "covey-demo-"
)

// Validate is called by kong to check the command line.
func (c *demoCmd) Validate() error {
	if c.Nodes != 1 && c.Nodes != demoNodes {
		return errors.New("--nodes must be 1 or 3")
	}
	return nil
}

// Run runs the demo until ctx is canceled.
func (c *demoCmd) Run(ctx context.Context, io stdio) (err error) {
	ctx, io, stop := io.cancelOnHangup(ctx)
	defer stop()
	dir := c.Keep
	if dir == "" {
		if dir, err = os.MkdirTemp("", demoDirPrefix); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	if c.Nodes == demoNodes {
		return c.runCluster(ctx, io, dir)
	}
	return c.runNode(ctx, io, dir)
}

// runNode runs a single node in this process.
func (c *demoCmd) runNode(ctx context.Context, io stdio, dir string) (err error) {
	if hasNode(demoNodeDir(dir, 1)) && !hasNode(dir) {
		return fmt.Errorf("%s has the data of three nodes: add --nodes 3, or use another directory", dir)
	}
	if err := checkDemoDir(dir, demoHostname); err != nil {
		return err
	}
	remote, err := openSink(io.out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remote.close()) }()
	cfg := demoConfig(dir)
	cfg.Outbound.Disabled, cfg.Outbound.Smarthost = false, remote.address()
	cfg.Version, cfg.Files, cfg.HostTimeZone = programVersion(), openFiles(), hostTimeZone
	if c.Log {
		cfg.Logger = logger(io.err, false)
	}
	n, err := node.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Stop()) }()
	at := make(map[string]string)
	for _, l := range n.Listening() {
		at[l.Service] = cmp.Or(at[l.Service], l.Address)
	}
	if err := populateDemo(ctx, dir, at); err != nil {
		return err
	}
	if err := c.printGuide(io, dir, at); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		fmt.Fprintln(io.out, "\nstopping")
	case <-n.Failed():
	}
	return nil
}

// demoConfig returns the configuration of a small node on loopback. Each service uses its standard
// port plus 10,000, or any free port if that one is in use.
func demoConfig(dir string) node.Config {
	cfg := node.DefaultConfig(dir, demoOffset)
	cfg.Node.Hostname = demoHostname
	cfg.Demo = true
	cfg.Node.Drop = "" // the host's mail belongs to a real node
	cfg.Cluster.Shards = 4
	cfg.Outbound.Disabled = true // never send to the Internet
	l := &cfg.Listen
	l.HTTP = []string{":18080"} // browsers block port 10080
	l.Console = []string{consoleAddress(demoOffset)}
	for _, list := range []*[]string{
		&l.SMTP, &l.Submission, &l.Submissions, &l.LMTP, &l.IMAP, &l.IMAPS, &l.POP3, &l.POP3S, &l.HTTP, &l.Console, &l.Metrics,
	} {
		for i, addr := range *list {
			(*list)[i] = freeOnLoopback(addr)
		}
	}
	l.Peer, l.Gossip = nil, nil // no other node will join
	return cfg
}

func freeOnLoopback(addr string) string {
	if strings.HasPrefix(addr, "unix:") {
		return addr
	}
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	addr = net.JoinHostPort("127.0.0.1", port)
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "127.0.0.1:0"
	}
	l.Close()
	return addr
}

// populateDemo adds the sample accounts and mail through the node with the given directory and
// addresses. It makes alice an operator, unless a kept directory has an admin or no longer has her.
func populateDemo(ctx context.Context, dir string, at map[string]string) error {
	// An interrupt must not leave a kept directory with half of the samples.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	c := admin.NewClient(dir)
	defer c.Close()
	if err := demo.Populate(ctx, c, demo.Server{SMTP: at["smtp"], IMAP: at["imap"]}); err != nil {
		return err
	}
	if _, err := ensureOperator(ctx, c, "alice@"+demoDomain); !admin.NotFound(err) {
		return err
	}
	return nil
}

// selfCommand returns the command with which the user can run this binary again.
func selfCommand() string {
	if strings.Contains(os.Args[0], "go-build") {
		return "go run ./cmd/covey"
	}
	return os.Args[0]
}

const demoText = `Covey is running. Webmail: http://{{.At.http}}/

Accounts: alice@{{.Domain}} and bob@{{.Domain}}, password {{.Password}}. Data: {{.Dir}}

Admin console: http://{{.At.console}}/
Log in as the operator alice@{{.Domain}}, password {{.Password}}.

Send alice a message:
  printf 'From: ann@example.com\nTo: alice@{{.Domain}}\nSubject: Hello\n\nFirst mail.\n' |
    curl -sS smtp://{{.At.smtp}} --crlf --mail-from ann@example.com --mail-rcpt alice@{{.Domain}} --upload-file -
  swaks --server {{.At.smtp}} --from ann@example.com --to alice@{{.Domain}}
  swaks --server {{.At.submission}} --tls --auth PLAIN --auth-user bob@{{.Domain}} --auth-password {{.Password}} \
    --from bob@{{.Domain}} --to alice@{{.Domain}}

Send an outbound message. It never leaves this machine: a local test server receives it and prints a line here.
To see a bounce, send to nobody@example.com instead.
  printf 'From: bob@{{.Domain}}\nTo: ann@example.com\nSubject: Hello\n\nOutbound mail.\n' |
    curl -sS smtp://{{.At.submission}} -u bob@{{.Domain}}:{{.Password}} --crlf --mail-from bob@{{.Domain}} --mail-rcpt ann@example.com --upload-file -

Read alice's mail:
  curl -sS -u alice@{{.Domain}}:{{.Password}} 'imap://{{.At.imap}}/INBOX;MAILINDEX=*'
  curl -sSk -u alice@{{.Domain}}:{{.Password}} imaps://{{.At.imaps}}/
  curl -sS -u alice@{{.Domain}}:{{.Password}} pop3://{{.At.pop3}}/$(curl -sS -u alice@{{.Domain}}:{{.Password}} pop3://{{.At.pop3}}/ | grep -c .)
  mutt -f 'imap://alice%40{{.Domain}}:{{.Password}}@{{.At.imap}}/INBOX'

Calendars and contacts (CalDAV, CardDAV): http://{{.At.http}}/dav/

Inspect the node:
  {{.Self}} status --data {{.Dir}}
  curl -sS http://{{.At.metrics}}/metrics

See a cluster survive the loss of a node:
  {{.Self}} demo --nodes 3

Press Ctrl-C to stop{{if .Temporary}} and delete the data{{end}}.
`

func (c *demoCmd) printGuide(io stdio, dir string, at map[string]string) error {
	t, err := template.New("demo").Parse(demoText)
	if err != nil {
		return err
	}
	return t.Execute(io.out, map[string]any{
		"Domain": demoDomain, "Password": demoPassword, "Dir": dir, "At": at,
		"Self": selfCommand(), "Temporary": c.Keep == "",
	})
}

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
