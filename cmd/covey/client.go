package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// dataFlags select the node that a command connects to, and the output format.
type dataFlags struct {
	Data   string `help:"Data directory of the node (default: COVEY_NODE_DATA, then [node] data in the configuration file, then /var/lib/covey)." placeholder:"DIR"`
	Config string `help:"Configuration file that specifies the data directory (default: /etc/covey/covey.toml, if it exists)." placeholder:"FILE"`
	JSON   bool   `help:"Print JSON." name:"json"`
}

// client returns an admin client for the node. The caller must close it.
func (f dataFlags) client() (*admin.Client, error) {
	dir, err := f.dir()
	if err != nil {
		return nil, err
	}
	c := admin.NewClient(dir)
	c.Start = f.source().startHint(dir)
	c.Runs = func() bool { return node.Runs(dir) }
	return c, nil
}

func (f dataFlags) source() configSource {
	return configSource{file: f.Config, data: f.Data, getenv: os.LookupEnv, standard: standardPaths()}
}

// dir returns the absolute path of the data directory.
func (f dataFlags) dir() (string, error) {
	cfg, err := f.source().load()
	if err != nil {
		return "", err
	}
	return filepath.Abs(cfg.Node.Data)
}

// call runs one operation on the node that f selects.
func call[Resp any](ctx context.Context, f dataFlags, op string, req any) (Resp, error) {
	c, err := f.client()
	if err != nil {
		var zero Resp
		return zero, err
	}
	defer c.Close()
	return admin.Call[Resp](ctx, c, op, req)
}
