package helm_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/covey-mail/covey/deploy/helm/internal/manifest"
)

// released is the StatefulSet of the previous release's plain manifests.
const released = "testdata/released-statefulset.yaml"

func TestImmutableFieldsAreTheReleasedOnes(t *testing.T) {
	immutable := func(all objects) appsv1.StatefulSetSpec {
		spec := statefulSet(t, all).Spec
		return appsv1.StatefulSetSpec{
			Selector:             spec.Selector,
			ServiceName:          spec.ServiceName,
			PodManagementPolicy:  spec.PodManagementPolicy,
			VolumeClaimTemplates: spec.VolumeClaimTemplates,
		}
	}
	want := immutable(decode(t, readFile(t, released)))
	if diff := cmp.Diff(want, immutable(render(t, ""))); diff != "" {
		t.Errorf("(-released +chart):\n%s", diff)
	}
}

func TestScalingAndSetupRestartNoPod(t *testing.T) {
	before := statefulSet(t, render(t, "")).Spec.Template
	for _, values := range []string{
		"replicas: 5",
		"setup: {operator: '', accounts: [{address: alice@example.org}], settings: {time_zone: UTC}}",
		"check: {quorum: false}",
	} {
		if diff := cmp.Diff(before, statefulSet(t, render(t, values)).Spec.Template); diff != "" {
			t.Errorf("%s changes the pods:\n%s", values, diff)
		}
	}
}

func TestCheck(t *testing.T) {
	const (
		command = "node ok-to-stop --url http://covey-nodes:9925 --max-members "
		hooks   = "pre-install,pre-upgrade"
	)
	three := readFile(t, released)
	one := strings.Replace(three, "replicas: 3", "replicas: 1", 1)
	for _, tt := range []struct{ name, values, existing, job, hooks, args string }{
		{"new cluster, or no lookup", "", "", "covey-check", hooks, "3 --if-exists --wait 120s"},
		{"existing cluster", "replicas: 5", three, "covey-check", hooks, "5 --wait 120s"},
		{"repair", "check: {quorum: false}", three, "covey-check", hooks, "3 --members-only"},
		{"single pod", "replicas: 1", one, "covey-check", hooks, "1 --members-only"},
		{"one pod to three", "", one, "covey-check", hooks, "3 --members-only"},
		{"rollback", "", three, "covey-check-rollback", "pre-rollback", "3 --members-only"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			job := get[batchv1.Job](t, renderOver(t, tt.values, tt.existing), "Job/"+tt.job)
			if got := job.Annotations["helm.sh/hook"]; got != tt.hooks {
				t.Errorf("hooks are %s, want %s", got, tt.hooks)
			}
			if got := strings.Join(job.Spec.Template.Spec.Containers[0].Args, " "); got != command+tt.args {
				t.Errorf("arguments are %q, want %q", got, command+tt.args)
			}
		})
	}
	for key := range render(t, "check: {enabled: false}") {
		if strings.HasPrefix(key, "Job/") {
			t.Errorf("%s exists although the check is off", key)
		}
	}
}

func TestPodsAreRenamedOnlyOnRequest(t *testing.T) {
	existing := readFile(t, released)
	_, err := manifest.Render(t.Context(), "covey", manifest.Options{Values: parse(t, "domain: example.net"), Existing: parse(t, existing)})
	if err == nil || !strings.Contains(err.Error(), "host names under mail.example.org") {
		t.Errorf("got error %v, want one that names the current host name", err)
	}
	env := environment(t, renderOver(t, "hostname: mail.example.net", existing))
	if got := env["COVEY_NODE_HOSTNAME"]; got != "covey-0.mail.example.net" {
		t.Errorf("the host name is %s", got)
	}
}
