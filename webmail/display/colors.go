package display

import (
	"regexp"
	"strconv"
	"strings"
)

// A coloring classifies the colors that a message sets. It only selects a dark mode style, so the
// functions in this file may misjudge unusual CSS without harm to security.
type coloring uint8

const (
	uncolored coloring = iota // no text color and no background
	neutral                   // only what mail clients add unasked: black or gray text, white backgrounds and link colors
	colored
)

// sheetColors classifies a sanitized style sheet.
func sheetColors(css string) (c coloring) {
	for rule := range strings.SplitSeq(css, "}") {
		if i := strings.LastIndexByte(rule, '{'); i >= 0 {
			c = max(c, declarationColors(rule[i+1:], linkSelector.MatchString(rule[:i])))
		}
	}
	return c
}

// linkSelector matches the selectors with which Outlook and others set the color of links.
var linkSelector = regexp.MustCompile(`(?i)(^|[{, ])a(:link|:visited|:hover)? *(,|$)|MsoHyperlink`)

// declarationColors classifies sanitized declarations. The link flag means that they apply to links.
func declarationColors(css string, link bool) (c coloring) {
	for declaration := range strings.SplitSeq(css, ";") {
		switch name, value, _ := strings.Cut(declaration, ":"); name {
		case "color", "-webkit-text-fill-color":
			if link {
				c = max(c, min(textColor(value), neutral))
			} else {
				c = max(c, textColor(value))
			}
		case "background", "background-color", "background-image":
			c = max(c, backgroundColor(value))
		}
	}
	return c
}

func textColor(value string) coloring {
	switch value = colorValue(value); value {
	case "", "inherit", "unset", "currentcolor":
		return uncolored
	case "black", "gray", "grey", "windowtext", "initial":
		return neutral
	}
	if rgb, ok := parseRGB(value); ok && max(rgb[0], rgb[1], rgb[2])-min(rgb[0], rgb[1], rgb[2]) <= maxGraySpread {
		return neutral
	}
	return colored
}

// maxGraySpread is how much the channels of a gray may differ. Default text colors are often slightly
// blue, such as #1f2328.
const maxGraySpread = 16

func backgroundColor(value string) coloring {
	switch value = colorValue(value); value {
	case "", "inherit", "unset", "initial", "none", "transparent":
		return uncolored
	case "white", "window":
		return neutral
	}
	if rgb, ok := parseRGB(value); ok && rgb == [3]uint64{255, 255, 255} {
		return neutral
	}
	return colored
}

func colorValue(value string) string {
	value, _, _ = strings.Cut(value, "!") // !important
	return strings.ToLower(strings.TrimSpace(value))
}

// parseRGB parses the forms #abc, #aabbcc and rgb(1, 2, 3).
func parseRGB(value string) (rgb [3]uint64, ok bool) {
	if hex, ok := strings.CutPrefix(value, "#"); ok {
		n, err := strconv.ParseUint(hex, 16, 24)
		if len(hex) == 3 {
			return [3]uint64{n >> 8 * 17, n >> 4 & 15 * 17, n & 15 * 17}, err == nil
		}
		return [3]uint64{n >> 16, n >> 8 & 255, n & 255}, err == nil && len(hex) == 6
	}
	list, ok := strings.CutPrefix(value, "rgb(")
	channels := strings.SplitN(strings.TrimSuffix(list, ")"), ",", len(rgb))
	for i, text := range channels {
		var err error
		if rgb[i], err = strconv.ParseUint(strings.TrimSpace(text), 10, 8); err != nil {
			return rgb, false
		}
	}
	return rgb, ok && len(channels) == len(rgb)
}
