package helm_test

import (
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"

	"github.com/covey-mail/covey/deploy/helm/internal/manifest"
)

const allValues = "testdata/all-values.yaml"

func TestInvalidValuesAreRefused(t *testing.T) {
	for _, tt := range []struct {
		values     string
		skipSchema bool
		want       string
	}{
		{"replicas: 2", false, "needs a person to take over"},
		{"replicas: 2", true, "needs a person to take over"},
		{"replicas: 0", false, "/replicas"},
		{"replicaCount: 5", false, "replicaCount"},
		{"tls: {secret: mail}", false, "secret"},
		{"image: ''", false, "/image"},
		{"domain: admin@example.org", false, "/domain"},
		{"backup: {to: /var/backups}", false, "/backup/to"},
		{"service: {proxyProtocol: [10.0.0.1]}", false, "/service/proxyProtocol"},
		{"extraEnv: [{name: COVEY_NODE_DEBUG, value: true}]", false, "/extraEnv/0/value"},
		{"setup: {accounts: [{name: Alice}]}", false, "address"},
		{"setup: {accounts: [{address: Admin@example.org}]}", false, "is the first operator"},
	} {
		_, err := manifest.Render(t.Context(), "covey", manifest.Options{Values: parse(t, tt.values), SkipSchema: tt.skipSchema})
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got error %v, want one with %q", tt.values, err, tt.want)
		}
	}
}

func TestPodsAreRestricted(t *testing.T) {
	evaluator, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		t.Fatal(err)
	}
	restricted := api.LevelVersion{Level: api.LevelRestricted, Version: api.LatestVersion()}
	restore := get[corev1.Pod](t, decode(t, readFile(t, "../kubernetes/restore/pod.yaml")), "Pod/covey-restore")
	pods := []corev1.PodTemplateSpec{{ObjectMeta: restore.ObjectMeta, Spec: restore.Spec}}
	for _, values := range []string{"", readFile(t, allValues)} {
		all := render(t, values)
		pods = append(pods,
			statefulSet(t, all).Spec.Template,
			get[batchv1.Job](t, all, "Job/covey-check").Spec.Template,
			get[batchv1.Job](t, all, "Job/covey-check-rollback").Spec.Template)
	}
	for _, pod := range pods {
		result := policy.AggregateCheckResults(evaluator.EvaluatePod(restricted, &pod.ObjectMeta, &pod.Spec))
		if !result.Allowed {
			t.Errorf("pod with arguments %v: %s", pod.Spec.Containers[0].Args, result.ForbiddenDetail())
		}
	}
}

func TestSelectorsMatchOnlyTheNodes(t *testing.T) {
	all := render(t, "")
	set := statefulSet(t, all)
	antiAffinity := set.Spec.Template.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0]
	for name, match := range map[string]map[string]string{
		"StatefulSet":      set.Spec.Selector.MatchLabels,
		"anti-affinity":    antiAffinity.LabelSelector.MatchLabels,
		"Service":          get[corev1.Service](t, all, "Service/covey").Spec.Selector,
		"headless Service": get[corev1.Service](t, all, "Service/covey-nodes").Spec.Selector,
		"budget":           get[policyv1.PodDisruptionBudget](t, all, "PodDisruptionBudget/covey").Spec.Selector.MatchLabels,
	} {
		selector := labels.SelectorFromSet(match)
		if !selector.Matches(labels.Set(set.Spec.Template.Labels)) {
			t.Errorf("the %s does not select the nodes", name)
		}
		for _, job := range []string{"Job/covey-check", "Job/covey-check-rollback"} {
			if selector.Matches(labels.Set(get[batchv1.Job](t, all, job).Spec.Template.Labels)) {
				t.Errorf("the %s selects the pod of %s", name, job)
			}
		}
	}
}

func TestValuesReachTheEnvironment(t *testing.T) {
	env := environment(t, render(t, readFile(t, allValues)))
	for name, want := range map[string]string{
		"COVEY_NODE_HOSTNAME":         "covey-0.mx.example.net",
		"COVEY_NODE_ADVERTISE":        "covey-0.covey-nodes",
		"COVEY_NODE_ZONE":             "metadata.labels['example.net/rack']",
		"COVEY_LISTEN_PROXY_PROTOCOL": "10.0.0.0/24,fd00::/64",
		"COVEY_LISTEN_MANAGESIEVE":    ":4190",
		"COVEY_LISTEN_CONSOLE":        ":9926",
		"COVEY_LIMITS_MESSAGE_SIZE":   "100MiB",
		"COVEY_TLS_CERT":              "/tls/tls.crt",
		"COVEY_TLS_ACME":              "true",
		"COVEY_TLS_ACME_EMAIL":        "admin@example.net",
		"AWS_SECRET_ACCESS_KEY":       "covey-s3/AWS_SECRET_ACCESS_KEY",
	} {
		if env[name] != want {
			t.Errorf("%s is %q, want %q", name, env[name], want)
		}
	}
	// A node ignores a misspelled variable.
	reference := readFile(t, "../../docs/reference/configuration.md")
	for name := range env {
		if strings.HasPrefix(name, "COVEY_") && !strings.Contains(reference, "`"+name+"`") {
			t.Errorf("%s is not in the configuration reference", name)
		}
	}
}

func TestValuesReachTheObjects(t *testing.T) {
	all := render(t, readFile(t, allValues))
	set := statefulSet(t, all)
	pod := set.Spec.Template.Spec
	claim := set.Spec.VolumeClaimTemplates[0].Spec
	service := get[corev1.Service](t, all, "Service/covey")
	check := get[batchv1.Job](t, all, "Job/covey-check").Spec.Template.Spec
	for _, tt := range []struct{ got, want any }{
		{*set.Spec.Replicas, int32(5)},
		{*claim.StorageClassName, "fast"},
		{claim.Resources.Requests.Storage().String(), "1Ti"},
		{pod.Containers[0].Resources.Limits.Memory().String(), "8Gi"},
		{pod.TopologySpreadConstraints[0].WhenUnsatisfiable, corev1.DoNotSchedule},
		{service.Spec.ExternalTrafficPolicy, corev1.ServiceExternalTrafficPolicyCluster},
		{service.Spec.Ports[len(service.Spec.Ports)-1].Port, int32(4190)},
		{check.Containers[0].Image, "registry.example.net/covey:2"},
		{check.ImagePullSecrets[0].Name, "registry"},
	} {
		if tt.got != tt.want {
			t.Errorf("got %v, want %v", tt.got, tt.want)
		}
	}
	volumes := make(map[string]corev1.Volume)
	for _, v := range pod.Volumes {
		volumes[v.Name] = v
	}
	secrets := make(map[string]string)
	for _, mount := range pod.Containers[0].VolumeMounts {
		if mount.SubPath != "" {
			t.Errorf("%s has a subPath, so its files are never updated", mount.MountPath)
		}
		if secret := volumes[mount.Name].Secret; secret != nil {
			secrets[mount.MountPath] = secret.SecretName
		}
	}
	if diff := cmp.Diff(map[string]string{"/secret": "mail", "/tls": "mail-tls"}, secrets); diff != "" {
		t.Errorf("mounted Secrets (-want +got):\n%s", diff)
	}
}

func TestClusterIPServiceHasNoExternalTrafficPolicy(t *testing.T) {
	service := get[corev1.Service](t, render(t, "service: {type: ClusterIP}"), "Service/covey")
	if got := service.Spec.ExternalTrafficPolicy; got != "" {
		t.Errorf("the policy is %s, which the API server rejects", got)
	}
}

func TestSinglePod(t *testing.T) {
	all := render(t, "replicas: 1")
	if got := environment(t, all)["COVEY_CLUSTER_JOIN"]; got != "covey-0.covey-nodes:7947" {
		t.Errorf("the pod would wait for %s", got)
	}
	budget := get[policyv1.PodDisruptionBudget](t, all, "PodDisruptionBudget/covey")
	if budget.Spec.MaxUnavailable.IntValue() != 0 {
		t.Error("the budget permits evicting the only pod")
	}
}

func parseTOML(t *testing.T, text string) map[string]any {
	t.Helper()
	var file map[string]any
	if _, err := toml.Decode(text, &file); err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	return file
}

func TestSetupFile(t *testing.T) {
	for values, want := range map[string]string{
		readFile(t, allValues): `
			[settings]
			client_hostname = "mx.example.net"
			replicas = 5
			time_zone = "Europe/Berlin"
			[[domain]]
			name = "example.net"
			[[domain]]
			name = "example.com"
			[[account]]
			address = "root@example.net"
			password_file = "/secret/operator.password"
			role = "operator"
			[[account]]
			address = "alice@example.com"
			name = 'Alice "A" <Ä>\'
			[[alias]]
			address = "postmaster@example.net"
			targets = ["alice@example.com", "root@example.net"]
			[backup]
			to = "s3://mail/covey"
			key_file = "/secret/backup.key"
			every = "30m"`,
		"setup: {operator: '', domains: [{name: example.org}], settings: {client_hostname: imap.example.org}}": `
			[settings]
			client_hostname = "imap.example.org"
			[[domain]]
			name = "example.org"`,
	} {
		got := setupFile(t, render(t, values))
		if diff := cmp.Diff(parseTOML(t, want), parseTOML(t, got)); diff != "" {
			t.Errorf("set-up file (-want +got):\n%s", diff)
		}
	}
}

func TestRulesAreTheShippedOnes(t *testing.T) {
	shipped := readFile(t, "../prometheus/alerts.yml")
	if readFile(t, "covey/files/alerts.yml") != shipped {
		t.Error("run: cp deploy/prometheus/alerts.yml deploy/helm/covey/files/")
	}
	rules := get[customResource](t, render(t, "prometheus: {rules: true}"), "PrometheusRule/covey")
	if diff := cmp.Diff(parse(t, shipped), rules.Spec); diff != "" {
		t.Errorf("rules (-shipped +chart):\n%s", diff)
	}
}

func TestNotesNameTheFirstLogin(t *testing.T) {
	out, err := manifest.Render(t.Context(), "covey", manifest.Options{Values: parse(t, "domain: example.net")})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"https://mail.example.net/", "admin@example.net"} {
		if !strings.Contains(out.Notes, want) {
			t.Errorf("the notes lack %s:\n%s", want, out.Notes)
		}
	}
}
