package main

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey/node"
)

// explainTOML describes an error in a configuration file, with its line number.
func explainTOML(file []byte, err error) string {
	var strict *toml.StrictMissingError
	if errors.As(err, &strict) && len(strict.Errors) > 0 {
		e := strict.Errors[0]
		row, _ := e.Position()
		return fmt.Sprintf("line %d: unknown key %q", row, strings.Join(e.Key(), "."))
	}
	var dec *toml.DecodeError
	if !errors.As(err, &dec) {
		return err.Error()
	}
	row, col := dec.Position()
	where := fmt.Sprintf("line %d, column %d: ", row, col)
	if toml.Unmarshal(file, new(map[string]any)) != nil {
		if isUnquoted(file, row) {
			return where + `a string must be in straight double quotes, as in "mail.example.org"`
		}
		return where + dec.Error()
	}
	// The syntax is valid, but a value has the wrong type. The library's message would name Go
	// types.
	key := dec.Key()
	if len(key) == 1 {
		return where + fmt.Sprintf("%s is a table: write [%s] on its own line, with its keys below it", key[0], key[0])
	}
	problem := ""
	_ = eachKey(reflect.ValueOf(new(node.Config)).Elem(), func(path string, v reflect.Value) error {
		if len(key) > 1 && path == key[0]+"."+key[1] {
			problem = fmt.Sprintf("[%s] %s: expected %s", key[0], key[1], valueSyntax(v))
		}
		return nil
	})
	if problem == "" {
		return where + dec.Error()
	}
	return where + problem
}

// valueSyntax describes the values that a key accepts.
func valueSyntax(v reflect.Value) string {
	if _, ok := v.Interface().(node.Duration); ok {
		return `a non-negative duration, such as "90s" or "10m"`
	}
	switch v.Kind() {
	case reflect.Slice:
		return `a list of strings, such as ["…", "…"]`
	case reflect.String:
		return `a string in double quotes`
	case reflect.Bool:
		return "true or false"
	case reflect.Int64:
		return `a size such as "512MiB", or a number of bytes`
	}
	return "an integer"
}

// isUnquoted reports whether the value on a line looks like a string without quotes: it starts like
// a name, path or address, or with a word processor's curly quotes.
func isUnquoted(file []byte, row int) bool {
	lines := bytes.Split(file, []byte("\n"))
	if row > len(lines) {
		return false
	}
	_, value, _ := bytes.Cut(lines[row-1], []byte("="))
	r, _ := utf8.DecodeRune(bytes.TrimSpace(value))
	return r != utf8.RuneError && (unicode.IsLetter(r) || r > unicode.MaxASCII || strings.ContainsRune("/:~*<", r))
}
