package main

import (
	"reflect"

	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/node"
)

// A size is a number of bytes with an optional unit: 1048576, 512MiB, 2G. -1 means unset.
type size int64

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *size) UnmarshalText(b []byte) error {
	if string(b) == "-1" {
		*s = -1
		return nil
	}
	n, err := bytesize.Parse(string(b))
	*s = size(n)
	return err
}

// A quota is a size that also accepts "none", which listings print for no limit.
type quota size

// UnmarshalText implements encoding.TextUnmarshaler.
func (q *quota) UnmarshalText(b []byte) error {
	n, err := settings.ParseQuota(string(b))
	*q = quota(n)
	return err
}

// A period is a node.Duration that a configuration file may also give as a number of seconds. It is
// a struct so that the TOML decoder passes it the text of the number.
type period struct{ node.Duration }

// withUnits returns a copy of the configuration type t in which sizes and durations accept units.
func withUnits(t reflect.Type) reflect.Type {
	switch {
	case t == reflect.TypeFor[int64]():
		return reflect.TypeFor[size]()
	case t == reflect.TypeFor[node.Duration]():
		return reflect.TypeFor[period]()
	case t.Kind() != reflect.Struct:
		return t
	}
	var fields []reflect.StructField
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Tag.Get("toml") != "-" {
			fields = append(fields, reflect.StructField{Name: f.Name, Type: withUnits(f.Type), Tag: f.Tag})
		}
	}
	return reflect.StructOf(fields)
}
