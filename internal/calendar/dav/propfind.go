package dav

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/ical"
)

// maxProperties limits the names in a request. Each is repeated for every resource.
const maxProperties = 256

// A selection says which properties to return for each resource.
type selection struct {
	names     []string
	all       bool // allprop; names are included
	namesOnly bool // propname
	minimal   bool // omit the properties that a resource lacks

	views  map[*tree]view        // nil for the stored bytes
	nested map[string]*selection // for expand-property
}

// A view returns the requested part or form of an object.
type view func(*request, *resource) ([]byte, error)

// parseSelection reads the children of a propfind or a report. Without any, it selects allprop.
func parseSelection(q *request, body *element) (*selection, error) {
	list := body.child("D:prop")
	s := &selection{
		all:       list == nil,
		namesOnly: body.child("D:propname") != nil,
		minimal:   q.honor("return=minimal") || strings.EqualFold(q.Header.Get("Brief"), "t"),
		views:     map[*tree]view{},
	}
	if s.all {
		list = body.child("D:include")
	}
	if list.descendants() > maxProperties {
		return nil, errXMLSize
	}
	for _, e := range list.elements() {
		s.add(e.name)
		var err error
		switch e.name {
		case calendars.dataName:
			s.views[calendars], err = parseView(e, calendars, calendarView)
		case addressBooks.dataName:
			s.views[addressBooks], err = parseView(e, addressBooks, func(e *element) (view, error) { return addressView(q, e), nil })
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

func parseView(e *element, t *tree, parse func(*element) (view, error)) (view, error) {
	if err := t.checkType(e.attr("content-type")); err != nil {
		return nil, err
	}
	if version := e.attr("version"); version != "" && !slices.Contains(t.versions, version) {
		return nil, violates(t.unsupported, "unsupported version of the format")
	}
	return parse(e)
}

func (s *selection) add(name string) {
	if !slices.Contains(s.names, name) {
		s.names = append(s.names, name)
	}
}

// namesFor returns s.names, followed by those that allprop or propname imply for a resource.
func (s *selection) namesFor(q *request, r *resource) ([]string, error) {
	if !s.all {
		return s.names, nil
	}
	result := selection{names: slices.Clone(s.names)}
	for _, name := range liveNames {
		if p := liveProperties[name]; p.has(r.location) && (p.inAllprop || s.namesOnly) {
			result.add(name)
		}
	}
	if !onContainer.has(r.location) {
		return result.names, nil
	}
	stored, err := q.properties(r)
	if errors.Is(err, covey.Corrupt) { // displayname will report it
		return result.names, nil
	}
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(stored.Other)) {
		name := nameOf(splitName(strings.TrimPrefix(key, homePrefix)))
		if key == r.propertyKey(name) && !liveProperties[name].has(r.location) {
			result.add(name)
		}
	}
	return result.names, nil
}

// A value is a property of a resource. One of the fields after the name is set.
type value struct {
	name     string
	element  string    // the whole element as XML
	data     []byte    // an object's content
	expanded *resource // what the property refers to
}

func (s *selection) valueOf(q *request, r *resource, name string) (v value, err error) {
	v.name = name
	p := liveProperties[name]
	applies := p.has(r.location)
	dead := !applies && onContainer.has(r.location)
	if dead || r.is(atCollection) && p.field != nil {
		v.element, err = storedProperty(q, r, name)
		if !errors.Is(err, errAbsent) {
			return v, err
		}
	}
	switch {
	case name == transparency && onEvents.has(r.location):
		v.element = defaultTransparency(r.location)
		return v, nil
	case applies && p.get != nil:
		content, err := p.get(q, r)
		v.element = tag(name, content)
		return v, err
	case !applies || p.link == nil:
		return v, errAbsent
	}
	to := p.link(q, r)
	switch {
	case !q.handler.offers(to.tree), to.tree != principals && to.account != q.user.ID:
		err = errAbsent
	case s.nested[name] != nil:
		v.expanded, err = q.resolve(to)
	default:
		v.element = tag(name, href(to.path()))
	}
	return v, err
}

// storedProperty returns the element of a dead or writable property.
func storedProperty(q *request, r *resource, name string) (string, error) {
	stored, err := q.properties(r)
	if err != nil {
		return "", err
	}
	original := stored.Other[r.propertyKey(name)]
	if p := liveProperties[name]; p.has(r.location) {
		text := escape(*p.field(stored))
		if text == "" {
			return "", errAbsent
		}
		if !strings.Contains(original, ">"+text+"<") { // webmail changes only the field
			return tag(name, text), nil
		}
	}
	if original == "" {
		return "", errAbsent
	}
	return original, nil
}

// dataOf returns the content of an object, if it is selected.
func (s *selection) dataOf(q *request, r *resource) ([]byte, error) {
	if !r.is(atObject) || !slices.Contains(s.names, r.tree.dataName) {
		return nil, nil
	}
	if err := q.load(r); err != nil {
		return nil, err
	}
	q.out.remaining += 2 * r.entry.Size // with its escapes
	data := r.data
	var err error
	if render := s.views[r.tree]; render != nil {
		data, err = render(q, r)
	}
	// The client may read slowly, so release the memory for parsing first.
	return data, cmp.Or(q.memory.borrow(q.Context(), int64(len(r.data)+len(data))), err)
}

// respond writes the DAV:response for a resource. If an object has just been deleted, it writes nothing
// and returns collection.ErrNoObject.
func (s *selection) respond(q *request, r *resource, path string) error {
	names, err := s.namesFor(q, r)
	if err != nil {
		return err
	}
	data, dataErr := s.dataOf(q, r) // first, so that the ETag is that of the data
	var found []value
	var absent, corrupt, endless []string
	for i, name := range names {
		v, err := value{name: name, data: data}, dataErr
		if !r.is(atObject) || name != r.tree.dataName {
			v, err = s.valueOf(q, r, name)
		}
		switch {
		case err == nil:
			found = append(found, v)
		case errors.Is(err, covey.Corrupt):
			corrupt = append(corrupt, name)
		case errors.Is(err, ical.ErrTooManyInstances):
			endless = append(endless, name)
		case !errors.Is(err, errAbsent):
			return err
		case i < len(s.names) && !s.minimal:
			absent = append(absent, name)
		}
	}
	q.out.print("<D:response>", href(path))
	if len(found) > 0 || len(absent)+len(corrupt)+len(endless) == 0 {
		if err := s.printValues(q, found); err != nil {
			return err
		}
	}
	q.out.printPropstat(absent, http.StatusNotFound, "")
	q.out.printPropstat(corrupt, http.StatusInternalServerError, "")
	q.out.printPropstat(endless, errTooMuch.status, errTooMuch.condition)
	q.out.print("</D:response>\n")
	return cmp.Or(q.Context().Err(), q.out.check())
}

func (s *selection) printValues(q *request, values []value) error {
	q.out.print("<D:propstat><D:prop>")
	for _, v := range values {
		switch {
		case s.namesOnly:
			q.out.print(tag(v.name, ""))
		case v.element != "":
			q.out.print(v.element)
		case v.expanded != nil:
			q.out.print("<", v.name, ">")
			if err := s.nested[v.name].respond(q, v.expanded, v.expanded.path()); err != nil {
				return err
			}
			q.out.print("</", v.name, ">")
		default:
			q.out.print("<", v.name, ">")
			q.out.printEscaped(v.data)
			q.out.print("</", v.name, ">")
		}
	}
	q.out.print("</D:prop><D:status>HTTP/1.1 200 OK</D:status></D:propstat>")
	return nil
}

// list responds with a resource and its members, as far as the Depth header says.
func (s *selection) list(q *request, top *resource, defaultDepth int) error {
	depth, err := q.depth(defaultDepth)
	if err != nil {
		return err
	}
	omitTop := depth > 0 && q.honor("depth-noroot")
	q.out.beginMultistatus()
	return q.walk(top, depth, func(r *resource) error {
		if r == top && omitTop {
			return nil
		}
		return s.respond(q, r, r.path())
	})
}

func servePropfind(q *request) error {
	body, err := q.readXML()
	if err != nil {
		return err
	}
	forms := 0
	for _, name := range []string{"D:prop", "D:allprop", "D:propname"} {
		if body.child(name) != nil {
			forms++
		}
	}
	if body != nil && (body.name != "D:propfind" || forms != 1) {
		return badRequest("the body must be a propfind with one of prop, allprop and propname")
	}
	s, err := parseSelection(q, body)
	if err != nil {
		return err
	}
	r, err := q.resolveTarget()
	if err != nil {
		return err
	}
	return s.list(q, r, infinity)
}
