package helm_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	strictjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/covey-mail/covey/deploy/helm/internal/manifest"
)

// objects are decoded manifests, by "Kind/name".
type objects map[string]any

// A customResource is an object of the Prometheus Operator, whose types this module does not import.
type customResource struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              map[string]any `json:"spec"`
}

func newObject(t *testing.T, meta metav1.TypeMeta) any {
	t.Helper()
	switch meta.APIVersion + " " + meta.Kind {
	case "apps/v1 StatefulSet":
		return new(appsv1.StatefulSet)
	case "batch/v1 Job":
		return new(batchv1.Job)
	case "policy/v1 PodDisruptionBudget":
		return new(policyv1.PodDisruptionBudget)
	case "v1 Service":
		return new(corev1.Service)
	case "v1 ConfigMap":
		return new(corev1.ConfigMap)
	case "v1 Secret":
		return new(corev1.Secret)
	case "v1 Pod":
		return new(corev1.Pod)
	case "monitoring.coreos.com/v1 PodMonitor", "monitoring.coreos.com/v1 PrometheusRule":
		return new(customResource)
	}
	t.Fatalf("unknown kind %s %s", meta.APIVersion, meta.Kind)
	return nil
}

// decode is as strict as the API server: it rejects unknown and duplicate fields, and wrong types.
func decode(t *testing.T, stream string) objects {
	t.Helper()
	all := make(objects)
	for doc := range strings.SplitSeq(strings.TrimPrefix(stream, "---\n"), "\n---\n") {
		data, err := yaml.YAMLToJSONStrict([]byte(doc))
		if err != nil {
			t.Fatalf("%v in:\n%s", err, doc)
		}
		var head metav1.PartialObjectMetadata
		if err := json.Unmarshal(data, &head); err != nil {
			t.Fatalf("%v in:\n%s", err, doc)
		}
		object := newObject(t, head.TypeMeta)
		violations, err := strictjson.UnmarshalStrict(data, object)
		if err != nil || len(violations) > 0 {
			t.Fatalf("%v %v in:\n%s", err, violations, doc)
		}
		all[head.Kind+"/"+head.Name] = object
	}
	return all
}

func get[T any](t *testing.T, all objects, key string) *T {
	t.Helper()
	object, ok := all[key].(*T)
	if !ok {
		t.Fatalf("there is no %s", key)
	}
	return object
}

func statefulSet(t *testing.T, all objects) *appsv1.StatefulSet {
	t.Helper()
	return get[appsv1.StatefulSet](t, all, "StatefulSet/covey")
}

func setupFile(t *testing.T, all objects) string {
	t.Helper()
	return get[corev1.ConfigMap](t, all, "ConfigMap/covey-setup").Data["setup.toml"]
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// parse reads YAML as Helm reads a values file, in which every number is a float64.
func parse(t *testing.T, text string) map[string]any {
	t.Helper()
	var values map[string]any
	if err := yaml.Unmarshal([]byte(text), &values); err != nil {
		t.Fatal(err)
	}
	return values
}

// render renders the chart with values, which are YAML, for an empty namespace.
func render(t *testing.T, values string) objects {
	t.Helper()
	return renderOver(t, values, "")
}

// renderOver renders the chart for a namespace that has the StatefulSet existing.
func renderOver(t *testing.T, values, existing string) objects {
	t.Helper()
	out, err := manifest.Render(t.Context(), "covey", manifest.Options{Values: parse(t, values), Existing: parse(t, existing)})
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, out.YAML)
}

// environment returns the literal variables of the first pod, expanded in order as the kubelet does.
// A key of a Secret appears as "SECRET/KEY".
func environment(t *testing.T, all objects) map[string]string {
	t.Helper()
	env := make(map[string]string)
	for _, v := range statefulSet(t, all).Spec.Template.Spec.Containers[0].Env {
		if _, ok := env[v.Name]; ok {
			t.Errorf("%s is set twice", v.Name)
		}
		value := v.Value
		for name, earlier := range env {
			value = strings.ReplaceAll(value, "$("+name+")", earlier)
		}
		switch from := v.ValueFrom; {
		case from == nil:
		case from.SecretKeyRef != nil:
			value = from.SecretKeyRef.Name + "/" + from.SecretKeyRef.Key
		case from.FieldRef.FieldPath == "metadata.name":
			value = "covey-0"
		default:
			value = from.FieldRef.FieldPath
		}
		env[v.Name] = value
	}
	return env
}
