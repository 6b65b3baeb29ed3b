package main

import (
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// A script may run its first command as soon as the admin socket exists.
func TestCommandsWaitForAStartingNode(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	smallServer(t)
	systemd := notifications(t)
	data := t.TempDir()
	first := servertest.Address(t)
	join := joinFlags(t, first)
	inBackground(t, append([]string{"serve", "--data", data}, join...)...)
	step := "waiting for other nodes: " + first
	systemd.await(t, "STATUS=Starting: "+step)

	var outputs []*lines
	commands := []struct {
		args []string
		want string
	}{
		{[]string{"domain", "add", "example.org"}, "example.org"},
		{[]string{"node", "list", "--json"}, `"node"`}, // uses the same operation as covey status
		{[]string{"check", "--json"}, "{"},
	}
	for _, c := range commands {
		out, errs, _ := inBackground(t, append(c.args, "--data", data)...)
		errs.await(t, "waiting up to 1m0s, because the node is starting: "+step)
		outputs = append(outputs, out)
	}

	setenv(t, "COVEY_LISTEN_PEER", first)
	inBackground(t, "serve", "--data", t.TempDir(), join[0], join[1])
	for i, c := range commands {
		outputs[i].await(t, c.want)
	}
}
