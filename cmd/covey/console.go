package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// consoleAddress returns where covey init and covey demo turn the console on. It is a loopback
// address, because exposing the console to a network is for the operator to decide.
func consoleAddress(portOffset int) string { return fmt.Sprintf("127.0.0.1:%d", 9926+portOffset) }

// consoleURL returns "" if the console has no fixed TCP port.
func consoleURL(cfg node.Config) string {
	for _, address := range cfg.Listen.Console {
		host, port, ok := hostport.Split(address)
		if !ok || port == 0 {
			continue
		}
		if ip, _ := netip.ParseAddr(host); ip.IsLoopback() || host == "localhost" {
			return "http://" + net.JoinHostPort(host, strconv.Itoa(port)) + "/"
		}
		return fmt.Sprintf("https://%s:%d/", cfg.Node.Hostname, port)
	}
	return ""
}

// ensureOperator makes an account an operator if no account has a role, and reports whether it did.
func ensureOperator(ctx context.Context, c *admin.Client, address string) (bool, error) {
	admins, err := ops.RoleList.Call(ctx, c, admin.Empty{})
	if err != nil || len(admins) > 0 {
		return false, err
	}
	_, err = ops.RoleSet.Call(ctx, c, admin.RoleRequest{Address: address, Role: admin.Operator})
	return err == nil, err
}
