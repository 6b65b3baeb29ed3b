package dav

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
)

func currentUser(q *request, _ *resource) location { return principals.of(q.user.ID) }

func principalCollection(*request, *resource) location {
	return location{level: atTree, tree: principals}
}

// ownerIn returns a link to the principal or a home of a resource's owner.
func ownerIn(t *tree) func(*request, *resource) location {
	return func(_ *request, r *resource) location { return t.of(r.owner.ID) }
}

func mailto(a covey.Address) string { return "mailto:" + url.PathEscape(a.String()) }

func mailtoURI(_ *request, r *resource) (string, error) { return href(mailto(r.owner.Address)), nil }

func userAddresses(_ *request, r *resource) (string, error) {
	return href(mailto(r.owner.Address)) + href(r.path()), nil
}

// searchable are the properties that principal-property-search looks at.
var searchable = []string{"D:displayname", "C:calendar-user-address-set"}

func reportSearchable(q *request, _ *resource, _ *element) error {
	q.out.beginXML(http.StatusOK, "D:principal-search-property-set")
	for _, name := range searchable {
		const description = `<D:description xml:lang="en">Email address</D:description>`
		q.out.print(tag("D:principal-search-property", tag("D:prop", tag(name, ""))+description))
	}
	return nil
}

// reportPrincipalSearch finds at most the user: other accounts may belong to strangers.
func reportPrincipalSearch(q *request, _ *resource, body *element) error {
	searches := slices.Collect(body.all("D:property-search"))
	matches := combine(searches, body.attr("test") != "anyof", func(search *element) bool {
		wanted := foldUnicode(search.child("D:match").text())
		return slices.ContainsFunc(search.child("D:prop").elements(), func(e *element) bool {
			text := q.user.Address.String()
			if e.name != "D:displayname" {
				text = "mailto:" + text
			}
			return slices.Contains(searchable, e.name) && strings.Contains(foldUnicode(text), wanted)
		})
	})
	if !matches {
		q.out.beginMultistatus()
		return nil
	}
	return sendPrincipal(q, q.user, body)
}

func reportACLPrincipals(q *request, r *resource, body *element) error {
	return sendPrincipal(q, r.owner, body)
}

func sendPrincipal(q *request, p *principal, body *element) error {
	s, err := parseSelection(q, body)
	if err != nil {
		return err
	}
	r := &resource{location: principals.of(p.ID), owner: p}
	q.out.beginMultistatus()
	return s.respond(q, r, r.path())
}

// reportPrincipalMatch lists the resources that are the user, or refer to the user in a property.
func reportPrincipalMatch(q *request, top *resource, body *element) error {
	if body.child("D:self") != nil {
		if top.is(atRoot) || top.tree == principals {
			return sendPrincipal(q, q.user, body)
		}
		q.out.beginMultistatus()
		return nil
	}
	named := body.child("D:principal-property").elements()
	if len(named) != 1 {
		return badRequest("principal-match needs self or one property")
	}
	s, err := parseSelection(q, body)
	if err != nil {
		return err
	}
	p := liveProperties[named[0].name]
	q.out.beginMultistatus()
	return q.walk(top, infinity, func(r *resource) error {
		if r == top || p.link == nil || !p.has(r.location) || p.link(q, r) != currentUser(q, r) {
			return nil
		}
		return s.respond(q, r, r.path())
	})
}
