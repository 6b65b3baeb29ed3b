package display

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

const (
	maxSheetBytes = 256 << 10 // total bytes of style sheets read per document
	maxSheetWork  = 16 << 20  // bytes of selectors, classes and declarations examined per document
)

// A richSheet holds the style rules of an HTML document so that they can be inlined as style
// attributes. Left in a quote, the style sheet would also affect the reply around it. Only type,
// class and ID selectors with descendant and child combinators are supported, and rules inside
// @media are ignored.
type richSheet struct {
	rules map[string][]*richRule // keyed by the ID (#x), first class (.x) or element name of their last selector
	work  int                    // counts toward maxSheetWork
}

type richRule struct {
	path         []richSelector // outermost first
	declarations string
	specificity  int
	order        int
}

type richSelector struct {
	name, id string
	classes  []string
	child    bool // uses the child combinator
}

// parseSheets returns the rules in the style elements of an HTML text, or nil if there are none.
func parseSheets(source string) *richSheet {
	var css strings.Builder
	s := newScanner(source)
	s.SetMaxBuf(maxRichToken)
	for t := s.next(); t != html.ErrorToken; t = s.next() {
		name, more := s.TagName()
		if t != html.StartTagToken || string(name) != "style" {
			continue
		}
		applies := true
		for more {
			var key, value []byte
			if key, value, more = s.TagAttr(); string(key) == "media" {
				applies = slices.Contains([]string{"", "all", "screen"}, strings.ToLower(string(value)))
			}
		}
		if s.next() == html.TextToken && applies {
			text := s.Text()
			css.Write(text[:min(len(text), maxSheetBytes-css.Len())])
		}
	}
	if css.Len() == 0 {
		return nil
	}
	clean, _ := styleSheet(css.String())
	sheet := &richSheet{rules: make(map[string][]*richRule)}
	depth, from, order := 0, 0, 0
	for i := range len(clean) {
		switch clean[i] {
		case '{':
			depth++
		case '}':
			if depth = max(depth-1, 0); depth == 0 {
				selectors, declarations, _ := strings.Cut(clean[from:i], "{")
				from, order = i+1, order+1
				sheet.add(selectors, declarations, order)
			}
		}
	}
	return sheet
}

var (
	simpleSelector = regexp.MustCompile(`^(\*|[\w-]*)([.#][\w-]+)*$`)
	selectorPart   = regexp.MustCompile(`[.#]?[\w-]+`)
)

func (s *richSheet) add(selectors, declarations string, order int) {
	if strings.ContainsAny(selectors, "@(") {
		return
	}
	for text := range strings.SplitSeq(selectors, ",") {
		rule := &richRule{declarations: declarations, order: order}
		if !rule.parse(text) {
			continue
		}
		last := rule.path[len(rule.path)-1]
		key := last.name
		if last.id != "" {
			key = "#" + last.id
		} else if len(last.classes) > 0 {
			key = "." + last.classes[0]
		}
		s.rules[key] = append(s.rules[key], rule)
	}
}

// parse reads a selector, and reports whether it is of a supported form.
func (r *richRule) parse(text string) bool {
	const maxSelector = 200
	if len(text) > maxSelector {
		return false
	}
	child := false
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ">", " > ")) {
		if word == ">" {
			child = true
			continue
		}
		if word == ":root" {
			word, r.specificity = "html", r.specificity+1<<8
		} else if link, ok := strings.CutSuffix(word, ":link"); ok { // keep link colors, which were chosen to suit the background
			word, r.specificity = cmp.Or(link, "a"), r.specificity+1<<8
		}
		if !simpleSelector.MatchString(word) {
			return false
		}
		selector := richSelector{child: child}
		for _, part := range selectorPart.FindAllString(word, -1) {
			switch part[0] {
			case '#':
				selector.id, r.specificity = part[1:], r.specificity+1<<16
			case '.':
				selector.classes, r.specificity = append(selector.classes, part[1:]), r.specificity+1<<8
			default:
				selector.name, r.specificity = strings.ToLower(part), r.specificity+1
			}
		}
		r.path, child = append(r.path, selector), false
	}
	return len(r.path) > 0
}

// exhausted reports whether rules were skipped because maxSheetWork was exceeded.
func (s *richSheet) exhausted() bool { return s != nil && s.work > maxSheetWork }

// declarations returns the declarations that apply to an element, lowest priority first, each
// followed by a semicolon.
func (s *richSheet) declarations(e *richElement, ancestors []richElement) string {
	if s == nil || s.exhausted() {
		return ""
	}
	var found []*richRule
	try := func(key string) {
		for _, r := range s.rules[key] {
			if s.exhausted() {
				return
			}
			if s.matches(r.path, e, ancestors) {
				found, s.work = append(found, r), s.work+16*len(r.declarations) // matching declarations cost more: they are parsed and copied
			}
		}
	}
	try(e.name)
	try("#" + e.id)
	for class := range strings.FieldsSeq(e.class) {
		try("." + class)
	}
	slices.SortFunc(found, func(a, b *richRule) int { return cmp.Or(a.specificity-b.specificity, a.order-b.order) })
	var b strings.Builder
	for _, r := range found {
		b.WriteString(r.declarations + ";")
	}
	return b.String()
}

func (s *richSheet) matches(path []richSelector, e *richElement, ancestors []richElement) bool {
	last := path[len(path)-1]
	s.work += 1 + len(e.class)*len(last.classes)
	if last.name != "" && last.name != e.name || last.id != "" && last.id != e.id || s.exhausted() {
		return false
	}
	for _, class := range last.classes {
		if !hasWord(e.class, class) {
			return false
		}
	}
	if len(path) == 1 {
		return true
	}
	for i := len(ancestors) - 1; i >= 0 && !s.exhausted(); i-- {
		if s.matches(path[:len(path)-1], &ancestors[i], ancestors[:i]) {
			return true
		}
		if last.child {
			break
		}
	}
	return false
}

func hasWord(text, word string) bool {
	for w := range strings.FieldsSeq(text) {
		if w == word {
			return true
		}
	}
	return false
}

// richStyle sanitizes a style attribute, and reports whether the style hides the element. It drops
// declarations that could move a quoted element on top of the reply text.
func richStyle(css string) (style string, hidden bool) {
	if css == "" {
		return "", false
	}
	var kept strings.Builder
	important := false
	for declaration := range strings.SplitSeq(declarations(css, false), ";") {
		name, value, _ := strings.Cut(declaration, ":")
		switch {
		case name == "display":
			if isImportant := strings.Contains(value, "!"); isImportant || !important {
				hidden, important = strings.HasPrefix(strings.ToLower(value), "none"), isImportant
			}
		case name == "position", strings.HasSuffix(name, "transform") && name != "text-transform", name == "translate",
			strings.HasPrefix(name, "margin") && strings.Contains(value, "-"):
			continue
		}
		kept.WriteString(declaration + ";")
	}
	return declarations(kept.String(), false), hidden // sanitize again, in case the split above cut a string at a semicolon
}
