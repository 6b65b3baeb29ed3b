package ruletext

import (
	"reflect"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestConditions(t *testing.T) {
	for want, c := range map[string]admin.RuleConditions{
		"attachment *.exe, *.js":                 {Attachments: []string{"*.exe", "*.js"}},
		"helo a, b and 2 more":                   {HELO: []string{"a", "b", "c", "d"}},
		"tls no; sender <>; larger than 1.0 KiB": {TLS: "no", Senders: []string{"<>"}, Larger: 1024},

		"header Subject: a, subject: c; header From: b": {Headers: []string{"Subject: a", "From: b", "subject: c"}},
	} {
		if got := Conditions(c, 2); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A condition that the list hides would make a rule look wider than it is.
func TestEveryConditionIsDescribed(t *testing.T) {
	for field := range reflect.TypeFor[admin.RuleConditions]().Fields() {
		var c admin.RuleConditions
		switch value := reflect.ValueOf(&c).Elem().FieldByIndex(field.Index); value.Kind() {
		case reflect.String:
			value.SetString("x")
		case reflect.Int64:
			value.SetInt(1)
		default:
			value.Set(reflect.ValueOf([]string{"x"}))
		}
		if Conditions(c, 1) == "" {
			t.Errorf("%s is not described", field.Name)
		}
	}
}
