// Package manifest renders a Helm chart with Helm's own engine and schema validation, without the
// helm binary or a cluster. It does not install anything, and supports no subcharts.
package manifest

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
)

// Options describe one rendering.
type Options struct {
	Values     map[string]any // override the chart's values
	SkipSchema bool           // as with helm --skip-schema-validation
	// Existing is what the template function lookup returns for any object. If nil, it finds nothing.
	Existing map[string]any
}

// Output is a rendered chart.
type Output struct {
	YAML  string // all objects, including hooks, as one multi-document stream
	Notes string
}

// Render renders the chart in dir as the release covey in the namespace default.
func Render(ctx context.Context, dir string, opts Options) (Output, error) {
	chart, err := loader.Load(dir)
	if err != nil {
		return Output{}, fmt.Errorf("load chart %s: %w", dir, err)
	}
	release := common.ReleaseOptions{Name: "covey", Namespace: "default", Revision: 1, IsInstall: true}
	values, err := util.ToRenderValuesWithSchemaValidation(chart, opts.Values, release, nil, opts.SkipSchema)
	if err != nil {
		return Output{}, err
	}
	var renderer engine.Engine
	if opts.Existing != nil {
		lookup := func(_, _, _, _ string) map[string]any { return opts.Existing }
		renderer.CustomTemplateFuncs = map[string]any{"lookup": lookup}
	}
	files, err := renderer.RenderWithContext(ctx, chart, values)
	if err != nil {
		return Output{}, err
	}
	var out Output
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text := strings.TrimPrefix(strings.TrimSpace(files[name]), "---\n")
		switch {
		case path.Base(name) == "NOTES.txt":
			out.Notes = text
		case text != "":
			out.YAML += "---\n# Source: " + name + "\n" + text + "\n"
		}
	}
	return out, nil
}
