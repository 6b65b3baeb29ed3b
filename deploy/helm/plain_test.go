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

// guideSteps returns the files that the guide has a person write for count pods and a first operator.
func guideSteps(t *testing.T, count string) map[string]string {
	t.Helper()
	edits := strings.NewReplacer("count: 3", "count: "+count, "# - operator.password", "- operator.password")
	_, tables, _ := strings.Cut(readFile(t, "../kubernetes/setup.toml"), "\n\n")
	return map[string]string{
		"cluster.secret":     "secret",
		"operator.password":  "password",
		"kustomization.yaml": edits.Replace(readFile(t, "../kubernetes/kustomization.yaml")),
		"setup.toml":         strings.ReplaceAll(tables, "# ", ""),
	}
}

// kustomize builds the plain manifests after writing some files.
func kustomize(t *testing.T, files map[string]string) objects {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../kubernetes")); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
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
		plain := kustomize(t, guideSteps(t, count))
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

// The previous release asked for nothing but the secret.
func TestPlainManifestsNeedOnlyTheSecret(t *testing.T) {
	plain := kustomize(t, map[string]string{"cluster.secret": "secret"})
	if setup := parseTOML(t, setupFile(t, plain)); len(setup) > 0 {
		t.Errorf("the set-up declares %v, want nothing", setup)
	}
}
