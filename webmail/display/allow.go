package display

import "strings"

// tags maps each allowed element to the name that it is written as. None of them runs code, fetches
// or submits anything, or changes how the following text is parsed. The exceptions, img and a, get
// special handling in cleaner.image and cleaner.link.
var tags = allowlist(`a abbr acronym address area article aside b bdi bdo big blockquote br caption center cite code col
	colgroup dd del details dfn dir div dl dt em fieldset figcaption figure font footer h1 h2 h3 h4 h5 h6 header hgroup hr i img ins
	kbd label legend li main map mark menu nav nobr ol p pre q rp rt ruby s samp section small span strike strong sub summary sup
	table tbody td tfoot th thead time tr tt u ul var wbr`,
	map[string]string{"image": "img", "listing": "pre", "plaintext": "pre", "xmp": "pre"})

// attributes lists the allowed attributes. They affect only appearance and are allowed on any
// element, except for href and src, which are checked separately.
var attributes = allowlist(`abbr align alink alt aria-hidden aria-label bgcolor border cellpadding cellspacing class clear color
	cols colspan compact coords datetime dir face frame headers height hidden href hspace id lang link marginheight marginwidth media name
	noshade nowrap open reversed role rows rowspan rules scope shape size span src start style summary text title type usemap valign
	value vlink vspace width`, nil)

func allowlist(names string, more map[string]string) map[string]string {
	m := make(map[string]string)
	for _, name := range strings.Fields(names) {
		m[name] = name
	}
	for name, as := range more {
		m[name] = as
	}
	return m
}

// dropsContent reports whether an element is removed together with its content. For other
// disallowed elements, such as forms, buttons, video fallbacks and unknown tags, the content is
// kept.
func dropsContent(name string) bool {
	switch name {
	case "applet", "datalist", "iframe", "math", "noembed", "noframes", "noscript", "object", "script", "select", "style", "svg",
		"template", "title":
		return true
	}
	return false
}

// isVoid reports whether an element has no end tag.
func isVoid(name string) bool {
	switch name {
	case "area", "br", "col", "hr", "img", "wbr":
		return true
	}
	return false
}

// hasOptionalEnd reports whether an element is closed implicitly by the next element of its kind.
func hasOptionalEnd(name string) bool {
	switch name {
	case "caption", "colgroup", "dd", "dt", "li", "p", "rp", "rt", "tbody", "td", "tfoot", "th", "thead", "tr":
		return true
	}
	return false
}
