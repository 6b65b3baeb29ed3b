package pods

import (
	"errors"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// The types in this file have those fields of the Kubernetes objects that the stand-in acts on.

type metadata struct {
	Name        string
	Labels      map[string]string
	Annotations map[string]string
}

type statefulSet struct {
	Replicas    int
	ServiceName string `yaml:"serviceName"`
	Template    podTemplate
	Claims      []struct{ Metadata metadata } `yaml:"volumeClaimTemplates"`
}

type job struct {
	BackoffLimit int `yaml:"backoffLimit"`
	Template     podTemplate
}

type service struct {
	ClusterIP string `yaml:"clusterIP"`
	Ports     []struct {
		Port       int
		TargetPort portRef `yaml:"targetPort"`
	}
}

type disruptionBudget struct {
	MaxUnavailable int `yaml:"maxUnavailable"`
}

type podTemplate struct {
	Metadata metadata
	Spec     podSpec
}

type podSpec struct {
	GraceSeconds int `yaml:"terminationGracePeriodSeconds"`
	Security     struct {
		User    uint32 `yaml:"runAsUser"`
		Group   uint32 `yaml:"runAsGroup"`
		FSGroup uint32 `yaml:"fsGroup"`
		Sysctls []struct{ Name, Value string }
	} `yaml:"securityContext"`
	Containers []containerSpec
	Volumes    []volume
}

type containerSpec struct {
	Image string
	Args  []string
	Env   []envVar
	Ports []struct {
		Name string
		Port int `yaml:"containerPort"`
	}
	Startup   probe `yaml:"startupProbe"`
	Liveness  probe `yaml:"livenessProbe"`
	Readiness probe `yaml:"readinessProbe"`
	Mounts    []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type envVar struct {
	Name      string
	Value     string
	ValueFrom *struct {
		FieldRef struct {
			Path string `yaml:"fieldPath"`
		} `yaml:"fieldRef"`
	} `yaml:"valueFrom"`
}

type probe struct {
	HTTPGet struct {
		Path string
		Port portRef
	} `yaml:"httpGet"`
	InitialDelaySeconds int `yaml:"initialDelaySeconds"`
	PeriodSeconds       int `yaml:"periodSeconds"`
	TimeoutSeconds      int `yaml:"timeoutSeconds"`
	SuccessThreshold    int `yaml:"successThreshold"`
	FailureThreshold    int `yaml:"failureThreshold"`
}

type volume struct {
	Name      string
	Secret    *fileSource
	ConfigMap *fileSource `yaml:"configMap"`
}

// A fileSource selects the files of a Secret or a ConfigMap.
type fileSource struct {
	SecretName  string `yaml:"secretName"`
	Name        string
	DefaultMode uint32 `yaml:"defaultMode"`
	Items       []struct{ Key, Path string }
}

// A portRef is the number or the name of a container's port.
type portRef string

// port returns the number of a port, or 0 if the container has no port of that name.
func (c containerSpec) port(ref portRef) int {
	for _, p := range c.Ports {
		if p.Name == string(ref) {
			return p.Port
		}
	}
	number, _ := strconv.Atoi(string(ref))
	return number
}

// files maps file names to their contents.
type files map[string]string

// A release is a set of manifests, and the binary in their image.
type release struct {
	binary     string
	set        statefulSet
	service    service
	budget     disruptionBudget
	configMaps map[string]files
	hooks      map[string][]job // by event, such as pre-upgrade
}

// renderChart renders the Helm chart. Each value has the form key=value.
func renderChart(t *testing.T, values ...string) release {
	t.Helper()
	args := []string{"--set", "image=covey:new", "--set", "domain=" + domain, "--set", "secretName=" + secretName}
	for _, v := range values {
		args = append(args, "--set", v)
	}
	cmd := exec.Command(*renderBinary, args...)
	cmd.Dir = repository + "/deploy/helm"
	text, err := output(cmd)
	check(t, err)
	if *withoutGuards {
		text = strings.NewReplacer("/readyz?replicas", "/readyz", "COVEY_NODE_STABLE_NAME", "UNUSED").Replace(text)
	}
	return parseRelease(t, *currentBinary, text)
}

// releasedManifests returns the plain manifests of the released version.
func releasedManifests(t *testing.T) release {
	t.Helper()
	var documents []string
	for _, name := range []string{"statefulset", "service", "disruption"} {
		text, err := output(exec.Command("git", "show", releasedCommit+":deploy/kubernetes/"+name+".yaml"))
		check(t, err)
		documents = append(documents, text)
	}
	return parseRelease(t, *releasedBinary, strings.Join(documents, "---\n"))
}

// An object is a Kubernetes object of any kind.
type object struct {
	Kind     string
	Metadata metadata
	Spec     yaml.Node
	Data     files
}

func parseRelease(t *testing.T, binary, text string) release {
	t.Helper()
	r := release{binary: binary, configMaps: make(map[string]files), hooks: make(map[string][]job)}
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var o object
		err := decoder.Decode(&o)
		if errors.Is(err, io.EOF) {
			return r
		}
		check(t, err)
		check(t, r.add(o))
	}
}

func (r *release) add(o object) error {
	switch o.Kind {
	case "StatefulSet":
		return o.Spec.Decode(&r.set)
	case "PodDisruptionBudget":
		return o.Spec.Decode(&r.budget)
	case "ConfigMap":
		r.configMaps[o.Metadata.Name] = o.Data
	case "Service":
		var s service
		if err := o.Spec.Decode(&s); err != nil {
			return err
		}
		if s.ClusterIP != "None" {
			r.service = s
		}
	case "Job":
		var j job
		if err := o.Spec.Decode(&j); err != nil {
			return err
		}
		for event := range strings.SplitSeq(o.Metadata.Annotations["helm.sh/hook"], ",") {
			r.hooks[event] = append(r.hooks[event], j)
		}
	}
	return nil
}
