package helm_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// kustomize builds the plain manifests with count pods, after the steps that the guide asks for.
func kustomize(t *testing.T, count string) objects {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../kubernetes")); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"cluster.secret":     "secret",
		"operator.password":  "password",
		"kustomization.yaml": strings.Replace(readFile(t, "../kubernetes/kustomization.yaml"), "count: 3", "count: "+count, 1),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		t.Fatal(err)
	}
	stream, err := resources.AsYaml()
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, string(stream))
}

func TestPlainManifestsAgreeWithTheChart(t *testing.T) {
	for _, count := range []string{"3", "5"} {
		plain := kustomize(t, count)
		chart := render(t, "replicas: "+count+"\ncheck: {enabled: false}") // only Helm runs hooks

		// The chart uses an existing Secret.
		secret := get[corev1.Secret](t, plain, "Secret/covey")
		if secret.Data["cluster.secret"] == nil || secret.Data["operator.password"] == nil {
			t.Errorf("the Secret lacks a key: %q", secret.Data)
		}
		delete(plain, "Secret/covey")

		// The set-up files may differ in their comments.
		if diff := cmp.Diff(parseTOML(t, setupFile(t, plain)), parseTOML(t, setupFile(t, chart))); diff != "" {
			t.Errorf("set-up file (-plain +chart):\n%s", diff)
		}
		get[corev1.ConfigMap](t, plain, "ConfigMap/covey-setup").Data["setup.toml"] = setupFile(t, chart)

		if diff := cmp.Diff(plain, chart); diff != "" {
			t.Errorf("%s pods (-plain +chart):\n%s", count, diff)
		}
	}
}
