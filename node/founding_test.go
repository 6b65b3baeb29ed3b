package node

import "testing"

func TestFoundsWhenEmpty(t *testing.T) {
	t.Parallel()
	const self, other, secret = "mail1:7947", "mail2:7947", "/data.secret"
	for name, tt := range map[string]struct {
		cfg  ClusterConfig
		want bool
	}{
		"defaults":                  {ClusterConfig{}, true},
		"only a secret":             {ClusterConfig{SecretFile: secret}, true},
		"init with itself":          {ClusterConfig{SecretFile: secret, Init: true, Join: []string{self}}, true},
		"init with both":            {ClusterConfig{SecretFile: secret, Init: true, Join: []string{self, other}}, false},
		"join":                      {ClusterConfig{SecretFile: secret, Join: []string{other}}, false},
		"join without secret":       {ClusterConfig{Join: []string{other}}, false},
		"secret lost with the disk": {ClusterConfig{SecretFile: "/data/cluster.secret"}, false},
		"init with the other":       {ClusterConfig{SecretFile: secret, Init: true, Join: []string{other}}, false},
	} {
		cfg := DefaultConfig("/data", 0)
		cfg.Node.Hostname = "mail1"
		cfg.Cluster = tt.cfg
		if got := cfg.foundsWhenEmpty(); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
