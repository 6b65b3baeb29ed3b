package bench

import (
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// A mailServer keeps mail in memory, by address, and hands on the rest to a smarthost.
type mailServer struct {
	domain    string
	smarthost string // empty: what is for others is lost

	mu    sync.Mutex // guards the following fields
	boxes map[string][]string
	loses int // each so-manieth message for a mailbox, to another one; 0: none
	came  int
	queue int // messages that get into a mailbox only one by one, with each log-in

	delay time.Duration // of messages, until they are in mailboxes
}

func serveMail(t *testing.T, smarthost string) (m *mailServer, smtp, pop3 string) {
	t.Helper()
	m = &mailServer{domain: "@example.org", smarthost: smarthost, boxes: make(map[string][]string)}
	return m, serveTalk(t, m.smtp), serveTalk(t, m.pop3)
}

// serveTalk has talk speak with whoever connects to the address that it returns.
func serveTalk(t *testing.T, talk func(*sinkConn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &sink{listener: l, conns: make(map[net.Conn]struct{}), handler: talk}
	s.serving.Go(s.accept)
	t.Cleanup(s.close)
	return s.addr()
}

func (m *mailServer) smtp(d *sinkConn) {
	var to []string
	d.reply("220 here\r\n")
	for {
		verb, ok := d.next()
		switch {
		case !ok:
			return
		case verb == "RCPT":
			to = append(to, recipient(d.line))
		case verb == "DATA":
			d.reply("354 go\r\n")
			_ = d.w.Flush()
			var text strings.Builder
			for line, err := readLine(d.r); string(line) != "."; line, err = readLine(d.r) {
				if err != nil {
					return
				}
				text.Write(append(line, "\r\n"...))
			}
			m.deliver(to, text.String())
			to = nil
		case verb == "QUIT":
			d.reply("221 bye\r\n")
			_ = d.w.Flush()
			return
		}
		d.reply("250 ok\r\n")
	}
}

func (m *mailServer) deliver(to []string, text string) {
	var others []string
	for _, address := range to {
		switch {
		case !strings.HasSuffix(address, m.domain):
			others = append(others, address)
		case m.delay > 0:
			time.AfterFunc(m.delay, func() { m.put(address, text) })
		default:
			m.put(address, text)
		}
	}
	if m.smarthost == "" || len(others) == 0 {
		return
	}
	c, err := net.Dial("tcp", m.smarthost)
	if err != nil {
		return
	}
	defer c.Close()
	_, _ = io.WriteString(c, "EHLO x\r\nMAIL FROM:<>\r\nRCPT TO:<"+strings.Join(others, ">\r\nRCPT TO:<")+">\r\nDATA\r\n"+text+".\r\nQUIT\r\n")
	_, _ = io.Copy(io.Discard, c)
}

func (m *mailServer) put(address, text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.came++; m.loses > 0 && m.came%m.loses == 0 {
		address = "user00000@example.org" // in all, as many messages are there
	}
	m.boxes[address] = append(m.boxes[address], text)
}

func (m *mailServer) pop3(d *sinkConn) {
	var user string
	var counts []string
	gone := make(map[int]bool)
	d.reply("+OK here\r\n")
	for {
		verb, ok := d.next()
		if !ok {
			return
		}
		words := strings.Fields(string(d.line))
		n := 0
		if len(words) > 1 {
			n, _ = strconv.Atoi(words[1])
		}
		switch verb {
		case "USER":
			user = words[1]
		case "PASS":
			m.mu.Lock()
			if m.queue > 0 {
				m.queue--
				m.boxes["user00000@example.org"] = append(m.boxes["user00000@example.org"], "late\r\n")
			}
			counts = m.boxes[user]
			m.mu.Unlock()
		case "STAT":
			d.reply("+OK " + strconv.Itoa(len(counts)) + " 0\r\n")
			continue
		case "RETR", "TOP":
			d.reply("+OK\r\n" + counts[n-1] + ".\r\n")
			continue
		case "DELE":
			gone[n] = true
		case "QUIT":
			m.expunge(user, gone)
			d.reply("+OK bye\r\n")
			_ = d.w.Flush()
			return
		}
		d.reply("+OK\r\n")
	}
}

func (m *mailServer) expunge(user string, gone map[int]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var rest []string
	for i, text := range m.boxes[user] {
		if !gone[i+1] {
			rest = append(rest, text)
		}
	}
	m.boxes[user] = rest
}

func (m *mailServer) count() (n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, counts := range m.boxes {
		n += int64(len(counts))
	}
	return n
}

// shortMix is a load of a second and a half.
func shortMix(t *testing.T, smtp, pop3 string) MixConfig {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return MixConfig{
		SMTP: smtp, Submission: smtp, POP3: pop3, Sink: l, Users: 100, Compression: 3000, Loads: []float64{1}, Probes: 1,
		Warmup: time.Millisecond, Measure: time.Second, Cooldown: 500 * time.Millisecond, Seed: 1,
	}
}

func rowOf(t *testing.T, l *MixLoad, name string) MixRow {
	t.Helper()
	for _, r := range l.Rows {
		if r.Name == name {
			return r
		}
	}
	t.Fatalf("no row %q", name)
	return MixRow{}
}
