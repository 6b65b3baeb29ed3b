package dav

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"regexp"
	"strconv"

	"github.com/covey-mail/covey/internal/calendar/collection"
)

// A report is a kind of REPORT request.
type report struct {
	name string
	scope
	serve func(q *request, target *resource, body *element) error
}

var (
	inCalendars    = scope{levels: atHome | atCollection | atObject, tree: calendars}
	inAddressBooks = scope{levels: atHome | atCollection | atObject, tree: addressBooks}
)

// reports is set by init, because reports return properties and a property lists the reports.
var reports []report

func init() {
	reports = []report{
		{"D:sync-collection", onCollection, reportSync},
		{"C:calendar-multiget", inCalendars, reportMultiget},
		{"CR:addressbook-multiget", inAddressBooks, reportMultiget},
		{"C:calendar-query", inCalendars, reportCalendarQuery},
		{"CR:addressbook-query", inAddressBooks, reportAddressQuery},
		{"C:free-busy-query", scope{atHome | atCollection, calendars, ordinary | shared}, reportFreeBusy},
		{"D:expand-property", everywhere, reportExpansion},
		{"D:acl-principal-prop-set", everywhere, withoutDepth(reportACLPrincipals)},
		{"D:principal-match", scope{levels: anyLevel &^ atObject}, withoutDepth(reportPrincipalMatch)},
		{"D:principal-property-search", everywhere, withoutDepth(reportPrincipalSearch)},
		{"D:principal-search-property-set", everywhere, withoutDepth(reportSearchable)},
	}
}

func withoutDepth(serve func(*request, *resource, *element) error) func(*request, *resource, *element) error {
	return func(q *request, r *resource, body *element) error {
		if depth, err := q.depth(0); err != nil || depth != 0 {
			return badRequest("the depth of this report must be 0")
		}
		return serve(q, r, body)
	}
}

func supportedReports(_ *request, r *resource) (content string, _ error) {
	for _, known := range reports {
		if known.has(r.location) {
			content += tag("D:supported-report", tag("D:report", tag(known.name, "")))
		}
	}
	return content, nil
}

func serveReport(q *request) error {
	body, err := q.readXML()
	if err != nil {
		return err
	}
	if body == nil {
		return badRequest("the request body is missing")
	}
	r, err := q.resolveTarget()
	if err != nil {
		return err
	}
	for _, known := range reports {
		if known.name == body.name && known.has(r.location) {
			return known.serve(q, r, body)
		}
	}
	return violates("D:supported-report", "the resource does not support this report")
}

// reportMultiget answers with each href as the client wrote it, since clients compare them as text.
func reportMultiget(q *request, top *resource, body *element) error {
	s, err := parseSelection(q, body)
	if err != nil {
		return err
	}
	if body.child("D:href") == nil {
		return badRequest("a multiget needs at least one href")
	}
	q.out.beginMultistatus()
	seen := map[location]bool{}
	for e := range body.all("D:href") {
		path := e.text()
		at := top.locate(path)
		if seen[at] {
			continue
		}
		seen[at] = at.is(atObject)
		r, err := resolveWithin(q, top, at)
		if err == nil {
			err = s.respond(q, r, path)
		}
		switch {
		case isMissing(err):
			q.out.printFailure(path, http.StatusNotFound, "")
		case errors.Is(err, errForeign):
			q.out.printFailure(path, http.StatusForbidden, "")
		case err != nil:
			return err
		}
		if err := q.out.check(); err != nil {
			return err
		}
	}
	return nil
}

// resolveWithin resolves a location in the same home as top.
func resolveWithin(q *request, top *resource, at location) (*resource, error) {
	if !at.is(nowhere) && (at.tree != top.tree || at.account != top.account) {
		return nil, errForeign
	}
	if !at.is(atObject) || at.parent() != top.location {
		return q.resolve(at)
	}
	e, err := top.folder.Lookup(q.Context(), at.object)
	if err != nil {
		return nil, err
	}
	return top.member(e), nil
}

const noLimit = -1

// parseLimit reads the limit element in a namespace.
func parseLimit(body *element, prefix string) (int, error) {
	e := body.child(prefix + "limit")
	if e == nil {
		return noLimit, nil
	}
	n, err := strconv.Atoi(e.child(prefix + "nresults").text())
	if err != nil || n < 0 {
		return 0, badRequest("invalid limit")
	}
	return n, nil
}

// reportSync implements RFC 6578. It accepts a depth of 1, which many clients send as the drafts required.
func reportSync(q *request, r *resource, body *element) error {
	s, selectionErr := parseSelection(q, body)
	limit, limitErr := parseLimit(body, "D:")
	depth, depthErr := q.depth(0)
	if err := cmp.Or(selectionErr, limitErr, depthErr); err != nil {
		return err
	}
	syncLevel := body.child("D:sync-level").text()
	if syncLevel != "" && (depth == infinity || syncLevel != "1" && syncLevel != "infinite") {
		return badRequest("invalid sync-level or Depth")
	}
	if limit == 0 {
		return errTooMuch
	}
	token := body.child("D:sync-token").text()
	if token != r.folder.Token() {
		if err := q.memory.keep(q.Context(), r.indexMemory()); err != nil {
			return err
		}
	}
	changes, err := r.folder.Changes(q.Context(), token, max(limit, 0))
	if err != nil {
		return syncFailure(q, err)
	}
	q.out.beginMultistatus()
	for _, e := range changes.Entries {
		member := r.member(e)
		if e.Type == collection.Tombstone {
			q.out.printFailure(member.path(), http.StatusNotFound, "")
			continue
		}
		err := s.respond(q, member, member.path())
		if err != nil && !errors.Is(err, collection.ErrNoObject) { // the next sync reports the deletion
			return err
		}
	}
	if changes.More {
		q.out.printFailure(r.path(), errTooMuch.status, errTooMuch.condition)
	}
	q.out.print(tag("D:sync-token", escape(changes.Token)))
	return nil
}

// reportExpansion implements expand-property (RFC 3253 section 3.8).
func reportExpansion(q *request, r *resource, body *element) error {
	if body.descendants() > maxProperties {
		return errXMLSize
	}
	s, err := parseExpansion(body)
	if err != nil {
		return err
	}
	return s.list(q, r, 0)
}

var propertyName = regexp.MustCompile(`^[\w.-]+$`)

func parseExpansion(parent *element) (*selection, error) {
	s := &selection{nested: map[string]*selection{}}
	for e := range parent.all("D:property") {
		n := xml.Name{Space: cmp.Or(e.attr("namespace"), "DAV:"), Local: e.attr("name")}
		if !validName(n) || !propertyName.MatchString(n.Local) {
			return nil, badRequest("invalid property name")
		}
		inner, err := parseExpansion(e)
		if err != nil {
			return nil, err
		}
		s.add(nameOf(n))
		if len(inner.names) > 0 {
			s.nested[nameOf(n)] = inner
		}
	}
	return s, nil
}
