package api

import (
	"context"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addSettings() {
	// GET has no needs, because read-only admins may send the empty request.
	handle(s, route{pattern: "GET /settings", id: "get_settings", summary: "Show the cluster settings"}, func(ctx context.Context, _ *noInput) (*response[clusterSettings], error) {
		return s.updateSettings(ctx, &struct{ Body clusterSettings }{})
	})
	handle(s, route{pattern: "PATCH /settings", id: "update_settings", summary: "Change cluster settings", needs: admin.ClusterSet}, s.updateSettings)
}

// clusterSettings holds settings by settings.Setting.APIField.
type clusterSettings settings.Values

// Schema implements huma.SchemaProvider. It adds a named component, which huma does only for structs.
func (clusterSettings) Schema(r huma.Registry) *huma.Schema {
	s := withSettings(&huma.Schema{Type: huma.TypeObject, AdditionalProperties: false, Properties: map[string]*huma.Schema{}}, settings.Cluster())
	s.PrecomputeMessages()
	r.Map()["ClusterSettings"] = s
	return &huma.Schema{Ref: "#/components/schemas/ClusterSettings"}
}

func (s *Server) updateSettings(ctx context.Context, in *struct{ Body clusterSettings }) (*response[clusterSettings], error) {
	req, err := requestOf[admin.Settings](settings.Cluster(), settings.Values(in.Body))
	if err != nil {
		return nil, err
	}
	result, err := call(ctx, s, ops.ClusterSet, req)
	values, body := settings.ValuesOf(result), clusterSettings{}
	for _, setting := range settings.Cluster() {
		body[setting.APIField()] = values[setting.Field()]
	}
	return respond(body, err)
}

// withSettings adds an optional property for each setting to the schema of an object.
func withSettings(object *huma.Schema, list []settings.Setting) *huma.Schema {
	for _, s := range list {
		p := &huma.Schema{Type: s.Type.JSON, Description: s.Help}
		if s.Type.Unit != "" {
			p.Description += " In the API, this is a number of " + s.Type.Unit + "."
		}
		if p.Type == huma.TypeInteger {
			p.Format, p.Minimum = "int64", new(0.0)
		}
		object.Properties[s.APIField()] = p
	}
	return object
}

// requestOf returns a request with the settings in a body. Like huma, it ignores the case of names.
func requestOf[M settings.Message](list []settings.Setting, body settings.Values) (M, error) {
	values := settings.Values{}
	for _, s := range list {
		for name, value := range body {
			if strings.EqualFold(name, s.APIField()) {
				values[s.Field()] = value
			}
		}
	}
	return settings.Decode[M](values)
}
