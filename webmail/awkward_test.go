package webmail

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"time"
)

// An awkwardCase is a conversation whose size could be multiplied in memory.
type awkwardCase struct {
	name   string
	copies int
	mail   func() string // the MIME header and body of each message
}

func fill(piece string, size int) string { return strings.Repeat(piece, size/len(piece)) }

func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func mixedOf(part string, n int) string {
	return "Content-Type: multipart/mixed; boundary=b\n\n" + strings.Repeat("--b\n"+part+"\n", n) + "--b--\n"
}

func base64Lines(b []byte) string {
	var out strings.Builder
	for text := base64.StdEncoding.EncodeToString(b); text != ""; text = text[min(len(text), 76):] {
		out.WriteString(text[:min(len(text), 76)] + "\n")
	}
	return out.String()
}

func awkwardCases() []awkwardCase {
	const mb, html, latin = 1 << 20, "Content-Type: text/html\n\n", "; charset=windows-1252\n\n"
	addresses := func(size int) string { return "\n" + fill(strings.Repeat("a@b.cc ", 10)+"\n", size) }
	deep := numbered("Content-Type: multipart/mixed; boundary=d%[1]d\n\n--d%[1]d\n", 95)
	event := func(lines string) string {
		return "Content-Type: text/calendar\n\nBEGIN:VCALENDAR\nMETHOD:REQUEST\n" + fill("BEGIN:VEVENT\nUID:1\n"+lines+"END:VEVENT\n", mb) + "END:VCALENDAR"
	}
	return []awkwardCase{
		{"unread texts of addresses", 100, func() string { return addresses(mb) }},
		{"unread HTML", 100, func() string { return html + fill("<p>some words</p>\n", mb) }},
		{"ten texts of addresses", 1, func() string { return mixedOf(addresses(4*mb), 10) }},
		{"twelve HTML parts", 1, func() string { return mixedOf(html+fill("<a href=mailto:a@b.cc>x</a>\n", 4*mb), 12) }},
		{"text that just fits", 3, func() string { return "\n" + fill("some words of a log line, and some more\n", 3*mb-100_000) }},
		{"empty lines", 1, func() string { return fill("\n", 24*mb) }},
		{"deep quotes", 1, func() string { return "\n" + fill(">>>>>>>>>>>>\nx\n", 8*mb) }},
		{"one URL", 1, func() string { return "\nhttp://x/" + fill(`&`, 45*mb) }},
		{"charset expansion", 1, func() string { return mixedOf("Content-Type: text/plain"+latin+fill("\x80", 4*mb), 10) }},
		{"charset expansion in HTML", 1, func() string {
			return "Content-Type: text/html" + latin + "x<blockquote type=cite>" + fill("\x80", 45*mb)
		}},
		{"unlabelled 8-bit text", 1, func() string { return "\n" + fill("\x80", 45*mb) }},
		{"deep HTML", 1, func() string { return html + fill("<div><b><table><td>", 20*mb) }},
		{"many attributes", 1, func() string { return html + "<p" + numbered(" %x", 700_000) + ">" }},
		{"many tags with many attributes", 1, func() string {
			return html + "x<p class=gmail_quote>" + strings.Repeat("<p"+numbered(" %x", 140_000)+">", 6)
		}},
		{"long link", 1, func() string { return html + `<a href="mailto:` + fill("é", 4*mb-100) + `">x</a>` }},
		{"long image", 1, func() string { return html + `x<p class=gmail_quote><img src="cid:` + fill("%41", 4*mb-100) + `">` }},
		{"NULs", 1, func() string { return html + `<img src="` + fill("\x00", 4*mb-100) + `">` }},
		{"style sheet", 1, func() string { return html + "<style>a{b:'" + fill("<", 4*mb-100) + "'}</style>" }},
		{"style sheets", 1, func() string { return html + strings.Repeat("<style>"+fill("(", 500_000)+"</style>", 9) }},
		{"many empty parts", 100, func() string { return mixedOf("\nx", 10_000) }},
		{"many deep attachments", 100, func() string { return deep + mixedOf("Content-Type: image/png\n\nx", 9_000) }},
		{"many attached messages", 100, func() string { return mixedOf("Content-Type: message/rfc822\n\n\nx", 5_000) }},
		{"long file names", 3, func() string { return mixedOf("Content-Type: a/b; name=\""+fill("\x80", 4000)+"\"\n\nx", 10_000) }},
		{"many recipients", 100, func() string { return "To: " + fill(`"`+fill("&", 50)+`" <a@b.cc>,`+"\n ", 200_000) + "a@b.cc\n\nx" }},
		{"huge address field", 1, func() string { return "To: " + fill("a@b.cc,\n ", 28*mb) + "a@b.cc\n\nx" }},
		{"huge 8-bit field", 1, func() string { return "In-Reply-To: " + fill("\x80", 30*mb) + "\n\nx" }},
		{"many fields", 1, func() string { return fill("Resent-From: a\n", 28*mb) + "\nx" }},
		{"large images", 3, func() string {
			return mixedOf("Content-Type: image/gif\nContent-Transfer-Encoding: base64\n\n"+base64Lines([]byte(fill("GIF89a", 9*mb))), 4)
		}},
		{"small images", 3, func() string { return mixedOf("Content-Type: image/gif\n\n"+fill("GIF89a", 60_000), 700) }},
		{"calendars with guests", 3, func() string {
			return mixedOf(event(strings.Repeat("ATTENDEE;A=;B=;C=;D=;E=;F=;G=;H=;I=:x\n", 500)), 40)
		}},
		{"many events", 3, func() string {
			return mixedOf("Content-Type: text/calendar\n\n"+strings.Repeat("BEGIN:VEVENT\nUID:1\nEND:VEVENT\n", 50), 5000)
		}},
		{"large signed message", 1, func() string { return signedMail(mixedOf(addresses(3*mb), 11)) }},
		{"large winmail.dat", 1, func() string { return winmail("large.bin", fill("x", 35*mb)) }},
	}
}

// heapGrowth returns by how many MiB the heap grows at most while f runs. The test's mail is in the heap
// too, so the collector is set to allow the garbage that it would in a heap of 8 MiB.
func heapGrowth(f func()) (peak int64) {
	heap := func() int64 {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	runtime.GC()
	runtime.GC() // pools keep their content for one more
	before, done := heap(), make(chan struct{})
	defer debug.SetGCPercent(debug.SetGCPercent(int(100 * (8 << 20) / before)))
	var wg sync.WaitGroup
	wg.Go(func() {
		for tick, over := time.Tick(time.Millisecond), false; !over; {
			select {
			case <-tick:
			case <-done:
				over = true
			}
			peak = max(peak, heap()-before)
		}
	})
	f()
	close(done)
	wg.Wait()
	return peak >> 20
}

// No reading route needs more than 64 MiB, whatever the mail is.
func TestMemoryOfAwkwardMail(t *testing.T) {
	if os.Getenv("COVEY_SCENARIOS") == "" {
		t.Skip("skipped; run it with: COVEY_SCENARIOS=1 go test ./webmail -run MemoryOfAwkwardMail -v")
	}
	const message = "folder=INBOX&uid=1"
	for _, c := range awkwardCases() {
		t.Run(c.name, func(t *testing.T) {
			s := newSiteOnDisk(t)
			mail := c.mail()
			for i := range c.copies {
				s.keep("INBOX", fmt.Sprintf("From: ann@example.net\nSubject: Awkward\nMessage-ID: <%d@x>\nReferences: <0@x>\n", i)+mail)
			}
			var report string
			for _, path := range []string{
				"/?", "/search?q=absent", "/search?q=to:absent", "/search?q=has:attachment", "/message?" + message, "/frame?" + message,
				"/text?" + message, "/source?" + message, "/file?n=1&" + message, "/files?" + message,
			} {
				w := &budgetProbe{ResponseRecorder: httptest.NewRecorder()} // discards the body
				grown := heapGrowth(func() { s.serve(w, "GET", path, "", nil) })
				if grown > 64 || w.Code != http.StatusOK && !strings.HasPrefix(path, "/file") {
					t.Errorf("%s: status %d, %d MiB", path, w.Code, grown)
				}
				route, _, _ := strings.Cut(path, "?")
				report += fmt.Sprintf(" %s %d", route, grown)
			}
			t.Log("MiB:" + report)
		})
	}
}
