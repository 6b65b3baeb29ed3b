package main

import (
	"context"
	"encoding/xml"
	"fmt"
	"html"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

// A davDevice is one user's CalDAV and CardDAV client.
type davDevice struct {
	davclient.Client
	davclient.Homes
	waited time.Duration // for responses to REPORT, which excludes the time to parse them
}

const (
	davNamespaces = ` xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:caldav" xmlns:A="urn:ietf:params:xml:ns:carddav">`
	xmlContent    = "Content-Type: application/xml"

	eventMultiget = `<C:calendar-multiget` + davNamespaces + `<prop><getetag/><C:calendar-data/></prop>%s</C:calendar-multiget>`
	cardMultiget  = `<A:addressbook-multiget` + davNamespaces + `<prop><getetag/><A:address-data/></prop>%s</A:addressbook-multiget>`
	syncReport    = `<sync-collection` + davNamespaces + `<sync-token>%s</sync-token><sync-level>1</sync-level><prop><getetag/></prop></sync-collection>`
	monthQuery    = `<C:calendar-query` + davNamespaces + `<prop><getetag/><C:calendar-data/></prop><C:filter>` +
		`<C:comp-filter name="VCALENDAR"><C:comp-filter name="VEVENT"><C:time-range start="20260301T000000Z" end="20260401T000000Z"/>` +
		`</C:comp-filter></C:comp-filter></C:filter></C:calendar-query>`

	makeCalendar    = `<mkcol` + davNamespaces + `<set><prop><resourcetype><collection/><C:calendar/></resourcetype></prop></set></mkcol>`
	makeAddressBook = `<mkcol` + davNamespaces + `<set><prop><resourcetype><collection/><A:addressbook/></resourcetype></prop></set></mkcol>`
)

func (d *davDevice) report(ctx context.Context, collection, depth, body string) (found davObjects, token string, err error) {
	began := time.Now()
	resp, err := d.Do(ctx, "REPORT", collection, body, "Depth: "+depth, xmlContent)
	d.waited += time.Since(began)
	if err != nil {
		return nil, "", err
	}
	var parsed struct {
		Token     string `xml:"sync-token"`
		Responses []struct {
			Path  string `xml:"href"`
			Event string `xml:"propstat>prop>calendar-data"`
			Card  string `xml:"propstat>prop>address-data"`
		} `xml:"response"`
	}
	if err := xml.Unmarshal([]byte(resp.Body), &parsed); err != nil {
		return nil, "", fmt.Errorf("REPORT %s: %w", collection, err)
	}
	found = make(davObjects)
	for _, r := range parsed.Responses {
		found[path.Base(r.Path)] = r.Event + r.Card
	}
	return found, parsed.Token, nil
}

// changes lists the objects that have changed since a token was issued, without their data.
func (d *davDevice) changes(ctx context.Context, collection, token string) (changed davObjects, next string, err error) {
	return d.report(ctx, collection, "0", fmt.Sprintf(syncReport, html.EscapeString(token)))
}

// download lists a collection, fetches its objects 100 at a time, and checks them.
func (d *davDevice) download(ctx context.Context, collection, multiget string, want davObjects) error {
	all, _, err := d.changes(ctx, collection, "")
	if err != nil {
		return err
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(all)), 100) {
		var hrefs strings.Builder
		for _, name := range names {
			fmt.Fprintf(&hrefs, "<href>%s%s</href>", collection, name)
		}
		found, _, err := d.report(ctx, collection, "1", fmt.Sprintf(multiget, &hrefs))
		if err != nil {
			return err
		}
		maps.Copy(all, found)
	}
	return want.compare(all)
}

// upload creates objects, four at a time.
func (d *davDevice) upload(ctx context.Context, collection string, objects davObjects) error {
	var parts []func() error
	for names := range slices.Chunk(slices.Collect(maps.Keys(objects)), len(objects)/4+1) {
		parts = append(parts, func() error {
			for _, name := range names {
				if _, err := d.Put(ctx, collection+name, objects[name], ""); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return together(parts...)
}
