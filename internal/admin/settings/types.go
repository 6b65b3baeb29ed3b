package settings

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/bytesize"
)

// A Type converts between the text that people read and enter, and the value in Values.
type Type struct {
	JSON        string   // the type in JSON Schema
	Unit        string   // of an integer: bytes, seconds or empty
	Placeholder string   // in the command's help
	Choices     []string // that the console offers; if empty, it shows a text field
	IsList      bool     // the text is a list, separated by commas
	IsImage     bool     // the text is a data URL, which the command and the console make from a file

	Parse  func(string) (json.RawMessage, error)
	Format func(json.RawMessage) string
}

func newType[T bool | int64 | string](t Type, parse func(string) (T, error), format func(T) string) Type {
	t.Format = func(b json.RawMessage) string { return format(decode[T](b)) }
	t.Parse = func(text string) (json.RawMessage, error) {
		v, err := parse(text)
		return encode(v), err
	}
	return t
}

func text(placeholder string, choices ...string) Type {
	return newType(Type{JSON: "string", Placeholder: placeholder, Choices: choices},
		func(s string) (string, error) { return s, nil }, func(s string) string { return s })
}

func number(choices ...string) Type {
	return newType(Type{JSON: "integer", Placeholder: "N", Choices: choices},
		func(s string) (int64, error) { return strconv.ParseInt(s, 10, 64) }, func(n int64) string { return strconv.FormatInt(n, 10) })
}

func onOff() Type {
	return newType(Type{JSON: "boolean", Placeholder: "on|off", Choices: []string{"on", "off"}}, ParseSwitch, formatSwitch)
}

// ParseSwitch parses on, off and their synonyms.
func ParseSwitch(s string) (bool, error) {
	switch strings.ToLower(s) {
	case "on", "true", "yes":
		return true, nil
	case "off", "false", "no":
		return false, nil
	}
	return false, fmt.Errorf("%q: expected on or off", s)
}

func formatSwitch(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// sizeLimit is a size in which 0 means no limit.
func sizeLimit() Type {
	return newType(Type{JSON: "integer", Unit: "bytes", Placeholder: "SIZE"}, ParseQuota, FormatQuota)
}

// ParseQuota parses a size, "none" for no limit, or -1 for the default.
func ParseQuota(s string) (int64, error) {
	switch s {
	case "none":
		return 0, nil
	case "-1":
		return -1, nil
	}
	return bytesize.Parse(s)
}

// FormatQuota returns a rounded size, or "none".
func FormatQuota(bytes int64) string {
	if bytes <= 0 {
		return "none"
	}
	return bytesize.Format(bytes)
}

func duration() Type {
	return newType(Type{JSON: "integer", Unit: "seconds", Placeholder: "DURATION"}, func(s string) (int64, error) {
		d, err := ParseDuration(s)
		return inSeconds(d), err
	}, func(n int64) string { return fromSeconds(n).String() })
}

// ParseDuration parses a duration such as "90s", "10m" or "7d". A bare number means seconds.
func ParseDuration(s string) (time.Duration, error) {
	text := s
	if text != "" && strings.Trim(text, "0123456789") == "" {
		text += "s"
	}
	if days, rest, ok := strings.Cut(text, "d"); ok && len(days) <= 6 && strings.Trim(days, "0123456789") == "" {
		n, _ := strconv.Atoi(days) // only digits; the empty string is rejected below
		text = strconv.Itoa(24*n) + "h" + rest
		if days == "" {
			text = ""
		}
	}
	d, err := time.ParseDuration(text)
	if err != nil { // it quotes the rewritten text
		return 0, covey.Errorf(covey.Invalid, "invalid duration %q: use a number and a unit, such as 90s, 10m, 12h or 7d", s)
	}
	if d < 0 {
		return d, covey.Errorf(covey.Invalid, "duration %q is negative", s)
	}
	return d, nil
}

// retention is a duration that is usually given in days, and can be "off".
func retention() Type {
	return newType(duration(), func(s string) (int64, error) {
		if s == "off" {
			return 0, nil
		}
		if n, err := strconv.Atoi(s); err == nil && n > 0 && n < 3600 {
			// Read as seconds, a number meant as days would purge everything that is being kept.
			return 0, fmt.Errorf("%d has no unit: specify one, as in %dd for days", n, n)
		}
		d, err := ParseDuration(s)
		return inSeconds(d + time.Second - 1), err
	}, FormatRetention)
}

// FormatRetention formats a number of seconds, in days if possible, or returns "off".
func FormatRetention(seconds int64) string {
	const day = 24 * 60 * 60
	switch {
	case seconds == 0:
		return "off"
	case seconds%day == 0:
		return strconv.FormatInt(seconds/day, 10) + "d"
	}
	return fromSeconds(seconds).String()
}

// compactRetention is a retention that is shown as 36h instead of 36h0m0s. Scripts may depend on the
// longer form for the settings that were released with it.
func compactRetention() Type {
	t := retention()
	zeroUnits := strings.NewReplacer("h0m0s", "h", "m0s", "m")
	t.Format = func(b json.RawMessage) string { return zeroUnits.Replace(FormatRetention(decode[int64](b))) }
	return t
}

func inSeconds(d time.Duration) int64 { return int64(d / time.Second) }

// fromSeconds saturates, so that a huge number cannot wrap around to a valid duration.
func fromSeconds(n int64) time.Duration { return time.Duration(min(max(n, -1), 1<<33)) * time.Second }

// trashExpiry is a retention within the limits of directory.TrashExpiry, or -1 for "default".
func trashExpiry() Type {
	const inherit = -1
	period := compactRetention()
	period.Placeholder = "DURATION|off|default"
	return newType(period, func(s string) (int64, error) {
		if s == "default" || s == "-1" {
			return inherit, nil
		}
		value, err := period.Parse(s)
		seconds := decode[int64](value)
		return seconds, cmp.Or(err, directory.TrashExpiry{}.Check(fromSeconds(seconds)))
	}, func(seconds int64) string {
		if seconds == inherit {
			return "default"
		}
		return period.Format(encode(seconds))
	})
}

// words is a set of choices, separated by commas and kept in the given order. The empty set is "none".
func words(choices ...string) Type {
	return newType(Type{JSON: "string", Placeholder: "LIST", IsList: true}, func(s string) (string, error) {
		given := strings.Fields(strings.ReplaceAll(strings.ToLower(s), ",", " "))
		if slices.Equal(given, []string{"none"}) {
			return "", nil
		}
		for _, word := range given {
			if !slices.Contains(choices, word) {
				return "", fmt.Errorf("%.64q: expected any of %s, or only none", word, strings.Join(choices, ", "))
			}
		}
		chosen := slices.DeleteFunc(slices.Clone(choices), func(word string) bool { return !slices.Contains(given, word) })
		return strings.Join(chosen, ","), nil
	}, func(s string) string { return cmp.Or(s, "none") })
}
