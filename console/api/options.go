package api

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

// An inheritedOption is the value that applies while a domain or an account has none of its own.
type inheritedOption struct {
	Value any    `json:"value"`
	From  string `json:"from" enum:"domain,cluster"`
}

// inheritedOptions returns the options that are inherited, by their names in the API.
func inheritedOptions(table settings.Table, described admin.Options) map[string]inheritedOption {
	inherited := make(map[string]inheritedOption)
	for _, o := range table.Rows {
		if current, ok := described[o.Name]; ok && current.From != table.Source {
			inherited[o.APIField()] = inheritedOption{current.Value, string(current.From)}
		}
	}
	return inherited
}

// withOptions adds a property for each option to the schema of an object.
func withOptions(object *huma.Schema, table settings.Table) *huma.Schema {
	withSettings(object, table.Rows)
	for _, o := range table.Rows {
		switch p := object.Properties[o.APIField()]; {
		case p.Type != huma.TypeInteger:
		case o.Inherits:
			p.Description += " 0 means off, and -1 means default."
			p.Minimum = new(-1.0)
		case o.Default == "unlimited":
			p.Description += " In the API, -1 means unlimited."
			p.Minimum = new(-1.0)
		case o.Default == "none":
			p.Description += " 0 means none."
		}
		if o.OperatorOnly {
			object.Properties[o.APIField()].Description += " Only operators can change it."
		}
	}
	return object
}

// withOptionChanges is withOptions for the body of a PATCH, in which a list may also be an array.
func withOptionChanges(object *huma.Schema, table settings.Table) *huma.Schema {
	withOptions(object, table)
	for _, o := range table.Rows {
		if p := object.Properties[o.APIField()]; o.Type.IsList {
			text := &huma.Schema{Type: huma.TypeString}
			p.Type, p.OneOf = "", []*huma.Schema{text, {Type: huma.TypeArray, Items: text}}
		}
	}
	return object
}

// marshalWithOptions encodes a struct, followed by a field for each option.
func marshalWithOptions(fields any, table settings.Table, described admin.Options) ([]byte, error) {
	object, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	object = object[:len(object)-len("}")]
	for _, o := range table.Rows {
		object = fmt.Appendf(object, ",%q:%s", o.APIField(), table.Own(o, described))
	}
	return append(object, '}'), nil
}

// optionTexts returns the options in a body, as requests carry them. Like huma, it ignores the case of names.
func optionTexts(table settings.Table, body settings.Values) map[string]string {
	texts := make(map[string]string)
	for _, o := range table.Rows {
		for name, value := range body {
			text := string(value)
			if !strings.EqualFold(name, o.APIField()) || text == "null" {
				continue
			}
			_ = json.Unmarshal(value, &text) // unquotes a string, and leaves other values as they are
			if words := []string(nil); o.Type.IsList && json.Unmarshal(value, &words) == nil {
				text = strings.Join(words, ",")
			}
			if o.Type.Unit == "seconds" && text != "-1" {
				text += "s"
			}
			texts[o.Name] = text
		}
	}
	return texts
}

// TransformSchema implements huma.SchemaTransformer.
func (account) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	return withOptions(s, settings.AccountOptions())
}

// MarshalJSON implements json.Marshaler.
func (a account) MarshalJSON() ([]byte, error) {
	type fields account
	return marshalWithOptions(fields(a), settings.AccountOptions(), a.options)
}

// TransformSchema implements huma.SchemaTransformer.
func (domain) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	return withOptions(s, settings.DomainOptions())
}

// MarshalJSON implements json.Marshaler.
func (d domain) MarshalJSON() ([]byte, error) {
	type fields domain
	return marshalWithOptions(fields(d), settings.DomainOptions(), d.options)
}
