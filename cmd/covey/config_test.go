package main

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node"
)

// environment is what a source sees of the environment.
func environment(vars map[string]string) func(string) (string, bool) {
	return func(name string) (string, bool) {
		v, ok := vars[name]
		return v, ok
	}
}

func configFile(t *testing.T, content string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "covey.toml")
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

const sample = "../../deploy/covey.toml"

func TestSampleFileIsTheDefaults(t *testing.T) {
	t.Parallel()
	got, err := configSource{file: sample, getenv: environment(nil)}.load()
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(node.DefaultConfig("/var/lib/covey", 0), got, cmp.Transformer("list", emptyAsNil)); d != "" {
		t.Errorf("defaults differ from %s (-defaults +file):\n%s", sample, d)
	}
}

func emptyAsNil(list []string) []any {
	var all []any
	for _, s := range list {
		all = append(all, s)
	}
	return all
}

func TestSampleFileHasEveryKey(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile(sample)
	if err != nil {
		t.Fatal(err)
	}
	shown, table := map[string]bool{}, ""
	for line := range strings.Lines(string(b)) {
		line = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line), "#"))
		if name, ok := strings.CutPrefix(line, "["); ok {
			table = strings.TrimSuffix(name, "]")
		}
		if key, _, ok := strings.Cut(line, "="); ok {
			shown[table+"."+strings.TrimSpace(key)] = true
		}
	}
	n := 0
	_ = eachKey(reflect.ValueOf(new(node.Config)).Elem(), func(path string, _ reflect.Value) error {
		if n++; !shown[path] {
			t.Errorf("%s does not show %s", sample, path)
		}
		return nil
	})
	if n < 20 {
		t.Errorf("only %d keys were looked at", n)
	}
}

func TestEveryKeyIsAVariable(t *testing.T) {
	t.Parallel()
	_ = eachKey(reflect.ValueOf(new(node.Config)).Elem(), func(path string, v reflect.Value) error {
		text, want := "some text", reflect.ValueOf("some text")
		switch v.Interface().(type) {
		case bool:
			text, want = "true", reflect.ValueOf(true)
		case int, int64:
			text, want = "4711", reflect.ValueOf(4711).Convert(v.Type())
		case []string:
			text, want = " :1, :2,,", reflect.ValueOf([]string{":1", ":2"})
		case node.Duration:
			text, want = "90s", reflect.ValueOf(node.Duration(90*time.Second))
		}
		vars := map[string]string{"COVEY_NODE_DATA": "/data"}
		vars["COVEY_"+strings.ToUpper(strings.ReplaceAll(path, ".", "_"))] = text
		if path == "node.data" {
			text, want = "/other", reflect.ValueOf("/other")
			vars["COVEY_NODE_DATA"] = text
		}
		cfg, err := configSource{getenv: environment(vars)}.load()
		if err != nil {
			t.Errorf("%s: %v", path, err)
			return nil
		}
		return eachKey(reflect.ValueOf(&cfg).Elem(), func(p string, got reflect.Value) error {
			if p == path && !reflect.DeepEqual(got.Interface(), want.Interface()) {
				t.Errorf("%s: got %v, want %v", path, got, want)
			}
			return nil
		})
	})
}

func TestPrecedence(t *testing.T) {
	t.Parallel()
	file := configFile(t, "[node]\ndata = \"/file\"\nhostname = \"file.example\"\n[limits]\nrecipients = 7\nquota = 7\n[listen]\npop3 = []\n[cluster]\nreplicas = 1\n")
	env := map[string]string{"COVEY_NODE_DATA": "/env", "COVEY_LIMITS_QUOTA": "8", "COVEY_LISTEN_POP3S": "", "COVEY_CLUSTER_JOIN": "c:3"}
	for _, tt := range []struct {
		name string
		s    configSource
		want func(*node.Config)
	}{
		{"defaults", configSource{data: "/flag", getenv: environment(nil)}, func(c *node.Config) { *c = node.DefaultConfig("/flag", 0) }},
		{"offset", configSource{data: "/flag", offset: 10000, getenv: environment(nil)}, func(c *node.Config) { *c = node.DefaultConfig("/flag", 10000) }},
		{"file", configSource{file: file, getenv: environment(nil)}, func(*node.Config) {}},
		{"environment", configSource{file: file, getenv: environment(env)}, func(c *node.Config) {
			*c = node.DefaultConfig("/env", 0) // the LMTP socket lies in the data folder
			c.Node.Hostname, c.Limits.Recipients, c.Limits.Quota = "file.example", 7, 8
			c.Listen.POP3, c.Listen.POP3S = []string{}, []string{}
			c.Cluster.Join, c.Cluster.Replicas = []string{"c:3"}, 1
		}},
		{"command line", configSource{file: file, data: "/flag", flags: (&serveCmd{
			Join: []string{"a:1", "b:2"}, SecretFile: "/secret", Init: true, Replicas: 5,
		}).flags(), getenv: environment(env)}, func(c *node.Config) {
			*c = node.DefaultConfig("/flag", 0)
			c.Cluster.Join, c.Cluster.SecretFile, c.Cluster.Init, c.Cluster.Replicas = []string{"a:1", "b:2"}, "/secret", true, 5
			c.Node.Hostname, c.Limits.Recipients, c.Limits.Quota = "file.example", 7, 8
			c.Listen.POP3, c.Listen.POP3S = []string{}, []string{}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			want := node.DefaultConfig("/file", 0)
			want.Node.Hostname, want.Limits.Recipients, want.Limits.Quota = "file.example", 7, 7
			want.Listen.POP3, want.Cluster.Replicas = []string{}, 1
			tt.want(&want)
			got, err := tt.s.load()
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(want, got); d != "" {
				t.Errorf("-want +got:\n%s", d)
			}
		})
	}
	got, err := configSource{data: "relative", getenv: environment(nil)}.load()
	if err != nil || !filepath.IsAbs(got.Node.Data) {
		t.Errorf("relative folder: got %q, %v; want an absolute path", got.Node.Data, err)
	}
}

func TestBadConfiguration(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, file, say string }{
		{"unknown key", "[node]\ndata = \"/d\"\ncolour = \"red\"\n", `line 3: unknown key "node.colour"`},
		{"unknown table", "[node]\n\n[nodes]\nx = 1\n", `line 3: unknown key "nodes"`},
		{"key without table", "data = \"/d\"\n", `line 1: unknown key "data"`},
		{"number for a list", "[listen]\nsmtp = 25\n", "line 2, column 8: [listen] smtp: expected a list"},
		{"number in a list", "[listen]\nsmtp = [25]\n", "line 2, column 9: [listen] smtp: expected a list of strings"},
		{"text for a list", "[outbound]\nresolver = \"::1\"\n", "[outbound] resolver: expected a list"},
		{"text for a number", "[limits]\n\nrecipients = \"many\"\n", "line 3, column 14: [limits] recipients: expected an integer"},
		{"text for yes or no", "[node]\ndebug = \"yes\"\n", "[node] debug: expected true or false"},
		{"number for text", "[node]\nhostname = 7\n", "[node] hostname: expected a string"},
		{"not a size", "[limits]\nquota = \"much\"\n", "[limits] quota: expected a size"},
		{"value for a table", "node = 7\n", "write [node] on its own line"},
		{"text without marks", "[node]\nhostname = mail.example.org\n", "line 2, column 12: a string must be in straight double quotes"},
		{"path without marks", "[node]\ndata = /var/lib/covey\n", "a string must be in straight double quotes"},
		{"marks of a word processor", "[node]\r\nhostname = “mail.example.org”\r\n", "a string must be in straight double quotes"},
		{"bad duration", "[limits]\ncheckpoint_every = \"soon\"\n", "line 2, column 20: [limits] checkpoint_every: expected a non-negative duration"},
		{"negative duration", "[limits]\ncheckpoint_every = \"-1s\"\n", "negative"},
		{"not TOML", "[node\n", "line 1"},
		{"twice", "[node]\ndata = \"/a\"\ndata = \"/b\"\n", "data"},
		{"too large", strings.Repeat("#", maxConfig+1), "larger than"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			name := configFile(t, tt.file)
			_, err := configSource{file: name, data: "/data", getenv: environment(nil)}.load()
			if err == nil || !strings.Contains(err.Error(), tt.say) || !strings.Contains(err.Error(), name) {
				t.Errorf("got %v, want an error with the file's name and %q", err, tt.say)
			}
		})
	}
	for name, value := range map[string]string{
		"COVEY_NODE_DEBUG": "perhaps", "COVEY_LIMITS_QUOTA": "much", "COVEY_LIMITS_CHECKPOINT_EVERY": "soon",
	} {
		_, err := configSource{data: "/data", getenv: environment(map[string]string{name: value})}.load()
		if err == nil || !strings.Contains(err.Error(), name+"=\""+value+"\"") {
			t.Errorf("%s=%s: got %v, want an error that names it", name, value, err)
		}
	}
	if _, err := (configSource{getenv: environment(nil)}).load(); err == nil || !strings.Contains(err.Error(), "--data DIR") {
		t.Errorf("no data directory: got %v", err)
	}
	if _, err := (configSource{file: "/no/such/file", getenv: environment(nil)}).load(); err == nil || !strings.Contains(err.Error(), "/no/such/file") {
		t.Errorf("no file: got %v", err)
	}
}

func TestUnits(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]func(*node.Config){
		"[Limits]\nQuota = \"2G\"":                           func(c *node.Config) { c.Limits.Quota = 2 << 30 },
		"[limits]\nmessage_size = \"50MiB\"\nquota = \"2G\"": func(c *node.Config) { c.Limits.Quota = 2 << 30 },
		"\ufeff[limits]\nquota = 1_000":                      func(c *node.Config) { c.Limits.Quota = 1000 },
		"[limits]\ncompact_every = 90\nscrub_every = \"3600\"": func(c *node.Config) {
			c.Limits.CompactEvery, c.Limits.ScrubEvery = node.Duration(90*time.Second), node.Duration(time.Hour)
		},
		"[limits]\nconnections = 7\n[cluster]\nrebuild_after = \"1h5m\"": func(c *node.Config) { c.Limits.Connections, c.Cluster.RebuildAfter = 7, node.Duration(65*time.Minute) },
	} {
		want0 := node.DefaultConfig("/data", 0)
		want(&want0)
		got, err := configSource{file: configFile(t, text), data: "/data", getenv: environment(nil)}.load()
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if d := cmp.Diff(want0, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", text, d)
		}
	}
	env := map[string]string{"COVEY_LIMITS_QUOTA": "2GiB", "COVEY_LIMITS_CHECKPOINT_EVERY": "60"}
	got, err := configSource{data: "/data", getenv: environment(env)}.load()
	if err != nil || got.Limits.Quota != 2<<30 || got.Limits.CheckpointEvery != node.Duration(time.Minute) {
		t.Errorf("environment: %+v, %v", got.Limits, err)
	}
	if _, err := (configSource{file: configFile(t, "\xff\xfe[\x00"), data: "/data", getenv: environment(nil)}).load(); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("UTF-16: got %v", err)
	}
}

// Without a word on where the node is, it is where the manual puts it.
func TestUsualPlaces(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := configFile(t, "[node]\nhostname = \"usual.example\"")
	for _, tt := range []struct {
		name           string
		s              configSource
		data, hostname string
	}{
		{"folder", configSource{standard: installPaths{file: "/no/such/file", data: dir}}, dir, ""},
		{"file", configSource{standard: installPaths{file: file, data: "/made/later"}}, "/made/later", "usual.example"},
		{"another file", configSource{file: configFile(t, "[node]\ndata = \"/other\""), standard: installPaths{file: file, data: dir}}, "/other", ""},
		{"file without a folder", configSource{file: configFile(t, ""), standard: installPaths{file: file, data: dir}}, dir, ""},
		{"command line", configSource{data: "/flag", standard: installPaths{file: file, data: dir}}, "/flag", ""},
		{"environment", configSource{getenv: environment(map[string]string{"COVEY_NODE_DATA": "/env"}), standard: installPaths{file: file, data: dir}}, "/env", ""},
	} {
		if tt.s.getenv == nil {
			tt.s.getenv = environment(nil)
		}
		got, err := tt.s.load()
		if err != nil || got.Node.Data != tt.data || got.Node.Hostname != tt.hostname {
			t.Errorf("%s: got %q of %q, %v; want %q of %q", tt.name, got.Node.Data, got.Node.Hostname, err, tt.data, tt.hostname)
		}
	}
	_, err := configSource{getenv: environment(nil), standard: installPaths{file: "/no/file", data: "/no/folder"}}.load()
	if err == nil || !strings.Contains(err.Error(), "/no/folder") {
		t.Errorf("neither: got %v", err)
	}
}

// The README's command names the folder, and so leaves out a file that was written for it later.
func TestUsualFileIsPassedOver(t *testing.T) {
	t.Parallel()
	usual := installPaths{file: configFile(t, ""), data: "/usual"}
	for _, tt := range []struct {
		s    configSource
		want bool
	}{
		{configSource{data: "/usual", standard: usual}, true},
		{configSource{data: "/other", standard: usual}, false},
		{configSource{data: "/usual", standard: usual, file: usual.file}, false},
		{configSource{data: "/usual", standard: installPaths{file: "/no/file", data: "/usual"}}, false},
		{configSource{standard: usual}, false},
	} {
		tt.s.getenv = environment(nil)
		cfg, err := tt.s.load()
		if got := tt.s.ignoresStandardFile(cfg.Node.Data); got != tt.want || err != nil {
			t.Errorf("%+v: got %v, %v; want %v", tt.s, got, err, tt.want)
		}
	}
}

// A node that has a configuration file is not to be started without it.
func TestHowToStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := configFile(t, "")
	env := environment(map[string]string{"COVEY_NODE_DATA": dir})
	for _, tt := range []struct {
		s              configSource
		command, named string
	}{
		{configSource{data: dir, getenv: env, standard: installPaths{file: file}}, "covey serve --data " + dir, "--data"},
		{configSource{standard: installPaths{file: "/no/file", data: dir}}, "covey serve --data " + dir, "the built-in default"},
		{configSource{standard: installPaths{file: file, data: dir}}, "covey serve --config " + file, file},
		{configSource{file: file}, "covey serve --config " + file, file},
		{configSource{file: file, getenv: env}, "covey serve --config " + file + " --data " + dir, "COVEY_NODE_DATA in the environment, which overrides " + file},
		{configSource{getenv: env}, "covey serve --data " + dir, "COVEY_NODE_DATA in the environment"},
	} {
		if tt.s.getenv == nil {
			tt.s.getenv = environment(nil)
		}
		if got := tt.s.serveCommand(dir); got != tt.command {
			t.Errorf("to start: %s, want %s", got, tt.command)
		}
		if got := tt.s.dataOrigin(); got != tt.named {
			t.Errorf("the folder is from %s, want %s", got, tt.named)
		}
	}
}

func TestUnknownVariables(t *testing.T) {
	t.Parallel()
	got := unknownVariables([]string{"HOME=/", "COVEY_LIMITS_QOUTA=1", "COVEY_NODE_DATA=/d", "COVEY_SERVICE_HOST=::", "COVEY_PORT_25_TCP=x", "COVEY_HOSTNAME=a"})
	if len(got) != 2 || !strings.Contains(got[0], "COVEY_LIMITS_QUOTA") || !strings.Contains(got[1], "COVEY_NODE_HOSTNAME") {
		t.Errorf("got %q", got)
	}
}

// What the environment and a file can say must not end in a panic.
func FuzzConfig(f *testing.F) {
	b, err := os.ReadFile(sample)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte("[node]\ndata = 1"))
	f.Add([]byte("[limits]\ncheckpoint_every = \"1h\"\nlmtp_peers = [\"::/0\", 1]"))
	f.Fuzz(func(t *testing.T, b []byte) {
		name := filepath.Join(t.TempDir(), "c")
		if err := os.WriteFile(name, b, 0o600); err != nil {
			t.Fatal(err)
		}
		_, _ = configSource{file: name, data: "/data", getenv: environment(map[string]string{"COVEY_LIMITS_RECIPIENTS": string(b)})}.load()
	})
}
