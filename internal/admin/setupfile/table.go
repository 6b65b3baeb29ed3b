package setupfile

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"github.com/covey-mail/covey/internal/admin/settings"
)

// A table reads the keys of a TOML table, and records the problems with them.
type table struct {
	*value
	title    string // for errors, such as [[account]]
	problems *Problems
	known    []string // the keys that have been asked for
}

// get returns the value of a key, or nil.
func (t *table) get(key string) *value {
	t.known = append(t.known, key)
	return t.fields[key]
}

func (t *table) has(key string) bool { return t.fields[key] != nil }

func (t *table) require(key string) {
	if !t.has(key) {
		t.problems.Add(t.line, "%s lacks the key %s", t.title, key)
	}
}

// rejectUnknown reports the keys that nothing has asked for.
func (t *table) rejectUnknown() {
	for _, key := range slices.Sorted(maps.Keys(t.fields)) {
		if !slices.Contains(t.known, key) {
			t.problems.Add(t.fields[key].line, "unknown key %.64q in %s: expected %s", key, t.title, strings.Join(t.known, ", "))
		}
	}
}

// section calls read for the table with a key, if there is one.
func (t *table) section(key string, read func(*table)) {
	if v := t.get(key); v != nil {
		t.enter(v, "["+key+"]", read)
	}
}

// each calls read for each table of the array with a key.
func (t *table) each(key string, read func(*table)) {
	v := t.get(key)
	if v == nil {
		return
	}
	if v.kind != unstable.Array {
		t.problems.Add(v.line, "%s must be a list of tables: start each with [[%s]]", key, key)
	}
	for _, item := range v.items {
		t.enter(item, "[["+key+"]]", read)
	}
}

func (t *table) enter(v *value, title string, read func(*table)) {
	if v.kind != unstable.Table {
		t.problems.Add(v.line, "expected a table, written as %s", title)
		return
	}
	inner := &table{value: v, title: title, problems: t.problems}
	read(inner)
	inner.rejectUnknown()
}

// field converts the value of a key. It returns the zero Field if the key is absent or invalid.
func field[T any](t *table, key string, convert func(*value) (T, error)) Field[T] {
	v := t.get(key)
	if v == nil {
		return Field[T]{}
	}
	converted, err := convert(v)
	if err != nil {
		t.problems.Add(v.line, "%s: %.600v", key, err)
		return Field[T]{}
	}
	return Field[T]{converted, v.line}
}

// list converts the items of an array that must not be empty.
func list(t *table, key string, convert func(*value) (string, error)) (fields []Field[string]) {
	v := t.get(key)
	if v == nil {
		return nil
	}
	if len(v.items) == 0 {
		t.problems.Add(v.line, `%s: expected a list of at least one string, such as ["…"]`, key)
	}
	for _, item := range v.items {
		text, err := convert(item)
		if err != nil {
			t.problems.Add(item.line, "%s: %.600v", key, err)
		}
		fields = append(fields, Field[string]{text, item.line})
	}
	return fields
}

// listOrEmpty is like list, but accepts an empty list, and distinguishes it from a missing key.
func listOrEmpty(t *table, key string, convert func(*value) (string, error)) (f Field[[]Field[string]]) {
	v := t.fields[key]
	if v != nil {
		f.Line = v.line
	}
	if v != nil && v.kind == unstable.Array && len(v.items) == 0 {
		t.known = append(t.known, key)
		return f
	}
	f.Value = list(t, key, convert)
	return f
}

// fromString returns a converter that accepts only strings.
func fromString[T any](parse func(string) (T, error)) func(*value) (T, error) {
	return func(v *value) (result T, err error) {
		if v.kind != unstable.String {
			return result, errors.New("expected a string in quotes")
		}
		return parse(v.text)
	}
}

// validString returns a converter that keeps a string as it is written, if parse accepts it.
func validString[T any](parse func(string) (T, error)) func(*value) (string, error) {
	return fromString(func(s string) (string, error) {
		_, err := parse(s)
		return s, err
	})
}

// fromScalar returns a converter that gives parse a string, a boolean or a whole number as text, the
// way that the command line would.
func fromScalar[T any](parse func(string) (T, error)) func(*value) (T, error) {
	return func(v *value) (result T, err error) {
		text, err := v.scalar()
		if err != nil {
			return result, err
		}
		return parse(text)
	}
}

func (v *value) scalar() (string, error) {
	switch v.kind {
	case unstable.String, unstable.Bool:
		return v.text, nil
	case unstable.Integer:
		n, err := strconv.ParseInt(v.text, 0, 64)
		return strconv.FormatInt(n, 10), err
	case unstable.Float: // Helm writes all numbers like this
		const maxExact = 1 << 53
		f, err := strconv.ParseFloat(strings.ReplaceAll(v.text, "_", ""), 64)
		if err != nil || f != math.Trunc(f) || math.Abs(f) > maxExact {
			return "", errors.New("expected a whole number")
		}
		return strconv.FormatInt(int64(f), 10), nil
	}
	return "", errors.New("expected a string in quotes, a number, true or false")
}

func boolean(v *value) (bool, error) { return fromScalar(settings.ParseSwitch)(v) }
