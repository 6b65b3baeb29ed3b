package lda

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFind(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	packages := file("packages.toml", "[node]\ndata = \"/data\"\nzone = \"a\"\n[listen]\nlmtp = [\"127.0.0.1:24\", \"unix:/run/lmtp.sock\"]\nsocketmap = [\"unix:/run/map.sock\"]\n[limits]\nrecipients = 5\n")
	for _, tt := range []struct {
		name  string
		o     options
		env   map[string]string
		usual defaultPaths
		want  localNode
		err   string
	}{
		{"nothing is known", options{}, nil, defaultPaths{"/nowhere", "/nowhere"}, localNode{eps("unix:/nowhere/lmtp.sock", "127.0.0.1:24"), nil, true}, ""},
		{"packages", options{}, nil, defaultPaths{packages, "/nowhere"}, localNode{eps("unix:/run/lmtp.sock", "127.0.0.1:24"), eps("unix:/run/map.sock"), false}, ""},
		{"--data", options{data: "/d"}, nil, defaultPaths{packages, "/nowhere"}, localNode{eps("unix:/d/lmtp.sock", "127.0.0.1:24"), nil, true}, ""},
		{"variable of the data folder", options{}, map[string]string{"COVEY_NODE_DATA": "/e"}, defaultPaths{packages, ""}, localNode{eps("unix:/e/lmtp.sock", "127.0.0.1:24"), nil, true}, ""},
		{"--config", options{config: file("a.toml", "\ufeff[node]\ndata = \"/a\"\n")}, nil, defaultPaths{packages, ""}, localNode{eps("unix:/a/lmtp.sock", "127.0.0.1:24"), nil, false}, ""},
		{"variables", options{config: packages}, map[string]string{"COVEY_LISTEN_LMTP": ":2424, [::]:2525", "COVEY_LISTEN_SOCKETMAP": ""}, defaultPaths{},
			localNode{eps("127.0.0.1:2424", "[::1]:2525"), nil, false}, ""},
		{"half written", options{config: file("half.toml", "[listen]\nlmtp = [\"127.0.")}, nil, defaultPaths{}, localNode{}, "configuration"},
		{"not there", options{config: dir + "/none"}, nil, defaultPaths{}, localNode{}, "configuration"},
		{"off", options{config: file("off.toml", "[listen]\nlmtp = []\n")}, nil, defaultPaths{}, localNode{}, "lmtp is empty"},
		{"no address", options{config: file("odd.toml", "[listen]\nlmtp = [\"24\"]\n")}, nil, defaultPaths{}, localNode{}, "neither host:port"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d, err := find(tt.o, func(name string) (string, bool) { v, ok := tt.env[name]; return v, ok }, tt.usual)
			if (err != nil) != (tt.err != "") || err != nil && !strings.Contains(err.Error(), tt.err) {
				t.Fatalf("error %v, want %q", err, tt.err)
			}
			if diff := cmp.Diff(tt.want, d, cmp.AllowUnexported(localNode{}, endpoint{})); err == nil && diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// eps returns endpoints as String writes them.
func eps(list ...string) (all []endpoint) {
	for _, s := range list {
		if path, ok := strings.CutPrefix(s, "unix:"); ok {
			all = append(all, endpoint{"unix", path})
		} else {
			all = append(all, endpoint{"tcp", s})
		}
	}
	return all
}
