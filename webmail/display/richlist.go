package display

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/net/html"
)

// listAttributes holds the numbering that a list or list item specifies.
type listAttributes struct {
	kind      string // a value of the type attribute (1, a, A, i, I) or bullet; empty if not specified
	number    int    // the item's number, or the list's next number
	hasNumber bool
	reversed  bool
}

const bullet = "-"

var (
	leadingInteger = regexp.MustCompile(`^\s*([-+]?\d{1,9})`)
	listStyle      = regexp.MustCompile(`(?:^|;)\s*list-style(?:-type)?:[^;]*?\b(decimal|(?:lower|upper)-(?:alpha|latin|roman)|disc|circle|square)\b`)
	listKinds      = map[string]string{
		"decimal": "1", "lower-alpha": "a", "lower-latin": "a", "upper-alpha": "A", "upper-latin": "A", "lower-roman": "i", "upper-roman": "I",
	}
)

func (a *listAttributes) set(element, key, value string) {
	switch element + " " + key {
	case "ol reversed":
		a.reversed = true
	case "ol type", "li type":
		if len(value) == 1 && strings.Contains("1aAiI", value) {
			a.kind = value
		}
	case "ol start", "li value":
		if m := leadingInteger.FindStringSubmatch(value); m != nil {
			a.number, _ = strconv.Atoi(m[1]) // nine digits fit
			a.hasNumber = true
		}
	}
}

// withStyle applies a lowercase style attribute, which overrides the type attribute.
func (a listAttributes) withStyle(style string) listAttributes {
	for _, m := range listStyle.FindAllStringSubmatch(style, -1) {
		a.kind = cmp.Or(listKinds[m[1]], bullet)
	}
	return a
}

// listLengths returns the number of items in each list, in document order. A reversed list counts
// down from that number.
func listLengths(rich string) (lengths []int) {
	var open []int
	for s := newScanner(rich); ; {
		t := s.next()
		b, _ := s.TagName()
		isList := string(b) == "ol" || string(b) == "ul"
		switch {
		case t == html.ErrorToken:
			return lengths
		case t == html.StartTagToken && isList:
			open, lengths = append(open, len(lengths)), append(lengths, 0)
		case len(open) == 0:
		case t == html.EndTagToken && isList:
			open = open[:len(open)-1]
		case t == html.StartTagToken && string(b) == "li":
			lengths[open[len(open)-1]]++
		}
	}
}

// A numbering gives list items the numbers that a browser shows.
type numbering struct {
	lengths []int // lengths of the lists that have not started yet
	open    []listAttributes
}

func (n *numbering) begin(element string, list listAttributes) {
	if element == "ul" {
		list.kind = cmp.Or(list.kind, bullet)
	}
	first := 1
	if len(n.lengths) > 0 {
		if list.reversed {
			first = n.lengths[0]
		}
		n.lengths = n.lengths[1:]
	}
	if !list.hasNumber {
		list.number = first
	}
	n.open = append(n.open, list)
}

func (n *numbering) end() { n.open = n.open[:max(len(n.open)-1, 0)] }

// next returns the label of the next item, or false if the item has a bullet.
func (n *numbering) next(item listAttributes) (label string, numbered bool) {
	if len(n.open) == 0 {
		return "", false
	}
	list := &n.open[len(n.open)-1]
	number := list.number
	if item.hasNumber {
		number = item.number
	}
	if list.number = number + 1; list.reversed {
		list.number = number - 1
	}
	kind := cmp.Or(item.kind, list.kind)
	if kind == bullet {
		return "", false
	}
	return formatNumber(number, kind) + ". ", true
}

// formatNumber formats n in the given numbering style, falling back to digits.
func formatNumber(n int, kind string) (s string) {
	switch lower := strings.ToLower(kind); {
	case lower == "a" && n > 0:
		for ; n > 0; n = (n - 1) / 26 {
			s = string(rune('a'+(n-1)%26)) + s
		}
	case lower == "i" && n > 0 && n < 4000:
		symbols := strings.Fields("m cm d cd c xc l xl x ix v iv i")
		for i, value := range []int{1000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1} {
			s, n = s+strings.Repeat(symbols[i], n/value), n%value
		}
	default:
		return strconv.Itoa(n)
	}
	if kind == "A" || kind == "I" {
		return strings.ToUpper(s)
	}
	return s
}
