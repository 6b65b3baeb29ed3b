package bench

import (
	"bufio"
	"bytes"
	"fmt"
	"math/bits"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// A remoteSink simulates all remote mail servers. It accepts outbound mail and records its
// recipients. Each recipient address is numbered, so a duplicate delivery counts once.
type remoteSink struct {
	domain     string
	run        string // run ID, included in every measured address, because the server may still be retrying mail from an earlier run
	sink       *sink
	unmeasured atomic.Int64 // number of unmeasured addresses issued
	signed     atomic.Bool  // a message with a DKIM signature has arrived

	mu          sync.Mutex // guards the following fields
	loadStep    int        // index of the current load step
	atEnd       *[2]int64  // the result of counts once the current load step has ended
	issued      int64      // tracked addresses issued in the current load step
	measured    []uint64   // bit set: recipients of the measurement window
	accepted    []uint64   // bit set: recipients accepted by the server under test
	received    []uint64   // bit set: recipients whose mail reached the sink
	numReceived int64      // total recipients received, measured or not
}

// newRemoteSink starts a sink that accepts mail on l until it is closed.
func newRemoteSink(l net.Listener, domain string) *remoteSink {
	e := &remoteSink{domain: domain, run: newRunID(), sink: &sink{listener: l, conns: make(map[net.Conn]struct{})}}
	e.sink.handler = e.smtp
	e.sink.serving.Go(e.sink.accept)
	return e
}

func (e *remoteSink) close() { e.sink.close() }

// begin starts a new load step. Late mail from earlier steps is ignored.
func (e *remoteSink) begin() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.loadStep++
	e.atEnd, e.issued, e.accepted, e.received = nil, 0, nil, nil
	e.measured = nil
}

// end freezes the counts of the current load step.
func (e *remoteSink) end() {
	e.mu.Lock()
	defer e.mu.Unlock()
	accepted, arrived := e.countsLocked(e.measured)
	e.atEnd = &[2]int64{accepted, arrived}
}

// address returns a new recipient address whose delivery is measured.
func (e *remoteSink) address() string { return e.trackedAddress(true) }

// trackedAddress returns a new recipient address. Unless it is measured, only finalCounts includes it.
func (e *remoteSink) trackedAddress(measured bool) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := e.issued
	e.issued++
	if n%64 == 0 {
		e.accepted, e.received = append(e.accepted, 0), append(e.received, 0)
		e.measured = append(e.measured, 0)
	}
	if measured {
		e.measured[n/64] |= 1 << (n % 64)
	}
	return fmt.Sprintf("%s-%d-%d@%s", e.run, e.loadStep, n, e.domain)
}

// unmeasuredAddress returns a new recipient address whose delivery is not measured.
func (e *remoteSink) unmeasuredAddress() string {
	return fmt.Sprintf("somebody%d@%s", e.unmeasured.Add(1), e.domain)
}

// counts returns the number of recipients that the server accepted, and how many of those reached
// the sink. Only accepted recipients count, so an unexpected delivery cannot hide a lost one.
func (e *remoteSink) counts() (accepted, arrived int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.atEnd != nil {
		return e.atEnd[0], e.atEnd[1]
	}
	return e.countsLocked(e.measured)
}

// finalCounts is like counts, but includes all tracked recipients, and what happened after the end
// of the load step.
func (e *remoteSink) finalCounts() (accepted, arrived int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.countsLocked(e.accepted)
}

// countsLocked counts the recipients in the bit set among.
func (e *remoteSink) countsLocked(among []uint64) (accepted, arrived int64) {
	for i, set := range e.accepted {
		set &= among[i]
		accepted += int64(bits.OnesCount64(set))
		arrived += int64(bits.OnesCount64(set & e.received[i]))
	}
	return accepted, arrived
}

// markAccepted records that the server accepted a message for these recipients.
func (e *remoteSink) markAccepted(recipients []string) { e.mark(recipients, &e.accepted) }

// markReceived records that a message for these recipients reached the sink.
func (e *remoteSink) markReceived(recipients []string) {
	e.mark(recipients, &e.received)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.numReceived += int64(len(recipients))
}

// total returns the number of recipients received so far.
func (e *remoteSink) total() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.numReceived
}

// mark adds the tracked recipients to a bit set, which must be e.accepted or e.received.
func (e *remoteSink) mark(recipients []string, set *[]uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, to := range recipients {
		run, period, n, ok := parseAddress(to)
		if ok && run == e.run && period == e.loadStep && n < e.issued {
			(*set)[n/64] |= 1 << (n % 64)
		}
	}
}

// parseAddress parses an address returned by remoteSink.address.
func parseAddress(address string) (run string, period int, n int64, ok bool) {
	local, _, _ := strings.Cut(address, "@")
	run, rest, _ := strings.Cut(local, "-")
	first, second, ok := strings.Cut(rest, "-")
	if !ok {
		return "", 0, 0, false
	}
	period, err := strconv.Atoi(first)
	if err != nil || period < 0 {
		return "", 0, 0, false
	}
	n, err = strconv.ParseInt(second, 10, 64)
	return run, period, n, err == nil && n >= 0
}

// maxSinkRecipients limits recipients per transaction. No server under test should need more.
const maxSinkRecipients = 1000

// smtp serves one SMTP connection.
func (e *remoteSink) smtp(d *sinkConn) {
	var to []string
	d.reply("220 " + e.domain + " ready\r\n")
	for {
		verb, ok := d.next()
		if !ok {
			return
		}
		switch strings.ToUpper(verb) {
		case "EHLO":
			d.reply("250-" + e.domain + "\r\n250-PIPELINING\r\n250-SMTPUTF8\r\n250 8BITMIME\r\n")
		case "RCPT":
			if len(to) == maxSinkRecipients {
				d.reply("452 4.5.3 too many recipients\r\n")
				continue
			}
			to = append(to, recipient(d.line))
			d.reply("250 2.1.5 ok\r\n")
		case "DATA":
			d.reply("354 go ahead\r\n")
			if d.w.Flush() != nil || !e.readMessage(d.r) {
				return
			}
			e.markReceived(to)
			to = nil
			d.reply("250 2.0.0 accepted\r\n")
		case "QUIT":
			d.reply("221 2.0.0 bye\r\n")
			_ = d.w.Flush()
			return
		default: // MAIL and RSET start a new transaction
			to = nil
			d.reply("250 2.0.0 ok\r\n")
		}
	}
}

// readMessage discards a message, and notes whether it is signed. It reports whether the message
// was complete.
func (e *remoteSink) readMessage(r *bufio.Reader) bool {
	for {
		line, err := readLine(r)
		switch {
		case err != nil:
			return false
		case len(line) == 0:
			return discardMessage(r)
		case string(line) == ".":
			return true
		case bytes.HasPrefix(line, []byte("DKIM-Signature:")):
			e.signed.Store(true)
		}
	}
}

// recipient returns the address in RCPT TO:<address>.
func recipient(line []byte) string {
	_, rest, _ := bytes.Cut(line, []byte("<"))
	address, _, _ := bytes.Cut(rest, []byte(">"))
	return string(address)
}
