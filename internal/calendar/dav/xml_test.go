package dav

import (
	"errors"
	"strings"
	"testing"
)

func TestXMLInput(t *testing.T) {
	f := newFixture(t)
	for _, malformed := range []string{"<a>", "<x:a/>", `<x:a xmlns:x=""/>`, "<D:1/>", `<a b="" b=""/>`, "&e;", "<!DOCTYPE a>", "\xff"} {
		f.find(cal, malformed).want(400)
	}
	for _, large := range []string{
		strings.Repeat("<a>", maxXMLDepth),
		strings.Repeat("<a/>", maxProperties+1),
		"</D:prop>" + strings.Repeat("<a/>", maxXMLNodes) + "<D:prop>",
		strings.Repeat(" ", maxTokenBytes+1),
		strings.Repeat("<!---->", maxXMLBytes/7),
	} {
		f.find(cal, large).want(413)
	}
	for _, text := range []string{"\ufeff<a>é</a>", "<?xml version='1.0' encoding='ISO-8859-1'?><a>\xe9</a>", "\xff\xfe<\x00a\x00>\x00\xe9\x00<\x00/\x00a\x00>\x00"} {
		if e, err := parseXML([]byte(text)); e.text() != "é" {
			t.Errorf("%q: got %q, error %v", text, e.text(), err)
		}
	}
}

// FuzzXML checks that whatever can be stored as a dead property can be read back.
func FuzzXML(f *testing.F) {
	f.Add(`<x:p xmlns:x="urn:x}" xml:lang="de">1<q xmlns="DAV:" x:a="&#10;"/><![CDATA[<]]>&#13;</x:p>`)
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parseXML([]byte(tag("{}a", escape(text)))); errors.Is(err, errXMLSyntax) {
			t.Fatal("the escaped text is not well-formed")
		}
		e, err := parseXML([]byte(text))
		if err != nil {
			return
		}
		encoded := e.encode(maxXMLBytes)
		again, err := parseXML([]byte(encoded))
		if !errors.Is(err, errXMLSize) && (err != nil || again.encode(maxXMLBytes) != encoded) {
			t.Fatalf("%q does not survive a round trip: %v", encoded, err)
		}
	})
}

// FuzzRequest checks that no input causes a server error or malformed XML.
func FuzzRequest(f *testing.F) {
	f.Add("C:calendar-query", etagAndData+calendarFilter(comp("VEVENT", during("0101T00", "0201T00"))), "Depth: 1")
	f.Add("C:calendar-multiget", tag("D:prop", tag("C:calendar-data", between("C:expand", "0101T00", "0201T00")))+href("weekly"), "")
	f.Add("CR:addressbook-query", tag("CR:filter", named("CR:prop-filter", "FN", "<CR:text-match/>")), "")
	f.Add("D:sync-collection", "<D:sync-token>data:,0-0-0</D:sync-token>", `If: <../> (Not ["x"])`)
	f.Add("D:expand-property", named("D:property", "owner", named("D:property", "acl", "")), "")
	f.Add("D:propertyupdate", set(`<a xmlns="b">c</a>`), "Destination: ../a/b")
	f.Add("D:propfind", "<D:propname/>", "Prefer: depth-noroot")
	server := sampleCalendar(f)
	server.put(book+"a", card("a", "FN:A"))
	f.Fuzz(func(t *testing.T, root, content, header string) {
		server.t = t
		for _, line := range []string{"REPORT " + cal, "REPORT " + book, "PROPPATCH " + cal, "PROPFIND /dav/", "COPY " + cal + "once"} {
			if got := server.do(line, document(root, content), header); got.status == 503 {
				t.Fatalf("%s: %s", line, got.body)
			}
		}
	})
}
