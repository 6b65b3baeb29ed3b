package dav

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"slices"

	"github.com/covey-mail/covey/internal/calendar/collection"
)

var (
	errProtected    = violates("D:cannot-modify-protected-property", "the property is protected")
	errPropertySize = reject(http.StatusInsufficientStorage, "the properties are too large")
	errPatch        = errors.New("a property cannot be changed")

	xmlLang = xml.Name{Space: xmlNamespace, Local: "lang"}
)

// A patch is a list of changes to properties, which succeed or fail together.
type patch struct {
	names    []string
	values   map[string]*element // the last instruction for each name; nil to remove it
	creating bool
	failures map[string]*rejection
}

func parsePatch(body *element) (*patch, error) {
	p := &patch{values: map[string]*element{}, failures: map[string]*rejection{}}
	for _, action := range body.elements() {
		if action.name != "D:set" && action.name != "D:remove" {
			continue
		}
		for prop := range action.all("D:prop") {
			lang := cmp.Or(prop.qualifiedAttr(xmlLang), action.qualifiedAttr(xmlLang), body.qualifiedAttr(xmlLang))
			for _, e := range prop.children {
				if _, seen := p.values[e.name]; !seen {
					p.names = append(p.names, e.name)
				}
				p.values[e.name] = nil
				if action.name == "D:set" {
					p.values[e.name] = withLanguage(e, lang)
				}
			}
		}
	}
	if len(p.names) > maxProperties {
		return nil, errXMLSize
	}
	return p, nil
}

// withLanguage gives e the language that it inherits, which is part of a property's value.
func withLanguage(e *element, lang string) *element {
	if lang != "" && !slices.ContainsFunc(e.attrs, func(a xml.Attr) bool { return a.Name == xmlLang }) {
		e.attrs = append(e.attrs, xml.Attr{Name: xmlLang, Value: lang})
	}
	return e
}

// apply changes the properties of the resource at a location, or returns errPatch.
func (p *patch) apply(at location, stored *collection.Properties) error {
	size := 0
	for _, name := range p.names {
		failure := p.change(at, stored, name)
		if failure != nil {
			p.failures[name] = failure
		}
		size += len(stored.Other[at.propertyKey(name)])
		if size > collection.MaxPropertiesSize {
			p.failures[name] = errPropertySize
			break
		}
	}
	if len(p.failures) > 0 {
		return errPatch
	}
	return nil
}

func (p *patch) change(at location, stored *collection.Properties, name string) *rejection {
	e := p.values[name]
	live, isLive := liveProperties[name]
	switch {
	case p.creating && live.initialize != nil && live.has(at):
		return live.initialize(at, stored, e)
	case isLive && live.field == nil, slices.Contains(reservedProperties, name):
		return errProtected
	case at.plays(outbox | colleagues):
		return errBuiltIn
	case name == transparency && !validTransparency(e):
		return reject(http.StatusConflict, "the value must be opaque or transparent")
	case isLive && !at.is(atCollection):
		return errProtected
	case !onContainer.has(at) && e == nil:
		return nil
	case !onContainer.has(at):
		return reject(http.StatusForbidden, "only calendars, address books and their homes store properties")
	case e != nil && len(e.content) > collection.MaxPropertiesSize:
		return errPropertySize
	}
	delete(stored.Other, at.propertyKey(name))
	if live.has(at) {
		if failure := live.set(stored, e); failure != nil {
			return failure
		}
	}
	// A field has no place for attributes such as xml:lang, so the element is kept too.
	if e != nil && (!live.has(at) || len(e.attrs) > 0) {
		stored.Other[at.propertyKey(name)] = e.encode(collection.MaxPropertiesSize)
	}
	return nil
}

// print writes the result for each property.
func (p *patch) print(out *response) {
	var others []string
	status := http.StatusOK
	for _, name := range p.names {
		if failure := p.failures[name]; failure != nil {
			out.printPropstat([]string{name}, failure.status, failure.condition)
			status = http.StatusFailedDependency
		} else {
			others = append(others, name)
		}
	}
	out.printPropstat(others, status, "")
}

func serveProppatch(q *request) error {
	body, err := q.readXML()
	if err != nil {
		return err
	}
	r, err := q.resolveTarget()
	if err != nil {
		return err
	}
	changes, err := parsePatch(body)
	if err != nil {
		return err
	}
	if len(changes.names) == 0 || body.name != "D:propertyupdate" {
		return badRequest("the body must be a propertyupdate with at least one property")
	}
	if err := changes.store(q, r); err != nil && !errors.Is(err, errPatch) {
		return err
	}
	if len(changes.failures) == 0 && q.honor("return=minimal") {
		return nil
	}
	changes.sendMultistatus(q)
	return nil
}

func (p *patch) sendMultistatus(q *request) {
	q.out.beginMultistatus()
	q.out.print("<D:response>", href(q.target.path()))
	p.print(q.out)
	q.out.print("</D:response>")
}

func (p *patch) store(q *request, r *resource) error {
	if !onContainer.has(r.location) || r.plays(outbox|colleagues) {
		return p.apply(r.location, new(collection.Properties))
	}
	err := setProperties(q, r, func(stored *collection.Properties) error {
		if _, err := q.resolveTarget(); err != nil { // again, now that no other change can intervene
			return err
		}
		return p.apply(r.location, stored)
	})
	if !errors.Is(err, collection.ErrProperties) {
		return err
	}
	for name, e := range p.values {
		if e != nil {
			p.failures[name] = errPropertySize
		}
	}
	return errPatch
}

func setProperties(q *request, r *resource, change func(*collection.Properties) error) error {
	if r.plays(shared) {
		return r.folder.shared.Customize(q.Context(), change)
	}
	return r.owner.store.SetProperties(q.Context(), r.propertyHolder(), change)
}
