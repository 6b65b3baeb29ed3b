package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
)

func TestDemoRejectsARealNode(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	data := demoNodeDir(parent, 2)
	cfg := demoConfig(data)
	cfg.Node.Hostname = "mail.firm.test"
	cfg.Listen = node.Config{}.Listen
	n, err := node.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := checkDemoDir(data, cfg.Node.Hostname); err != nil {
		t.Errorf("under its own name: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // ends a demo that starts by mistake
	expectRejected := func(when string) {
		t.Helper()
		single := new(demoCmd).runNode(ctx, stdio{out: io.Discard}, data)
		_, cluster := newDemoCluster(parent, "", demoOffset)
		for _, err := range []error{single, cluster} {
			if err == nil || !strings.Contains(err.Error(), "not a demo") {
				t.Errorf("%s: %v", when, err)
			}
		}
		if exists(filepath.Join(parent, "cluster.secret")) {
			t.Errorf("%s: the demo has written its secret", when)
		}
	}
	expectRejected("with a self-signed certificate")
	if err := os.RemoveAll(filepath.Join(data, "tls")); err != nil {
		t.Fatal(err)
	}
	expectRejected("with a configured certificate")
}
