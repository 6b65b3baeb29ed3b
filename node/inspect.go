package node

import (
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
	"github.com/covey-mail/covey/outbound/mx"
)

// Validated returns the configuration as a node would use it, with the defaults and the host name
// filled in, or the error that would prevent the node from starting.
func (c Config) Validated() (Config, error) {
	err := c.validate()
	return c, err
}

// NewResolver returns a DNS resolver that uses the same servers as the node.
func (c OutboundConfig) NewResolver() (*mx.Resolver, error) {
	return mx.New(mx.Config{Servers: c.resolvers()})
}

// Addresses returns all configured listeners, including those for other nodes.
func (l ListenConfig) Addresses() (list []Listening) {
	for _, s := range append(l.services(), service{"peer", l.Peer}, service{"gossip", l.Gossip}) {
		for _, addr := range s.addrs {
			list = append(list, Listening{s.name, addr})
		}
	}
	return list
}

// Host returns the settings that the checks of covey doctor need.
func (c Config) Host() doctor.Host {
	h := doctor.Host{
		Name: c.Node.Hostname, Data: c.Node.Data, Cert: c.TLS.Cert, Key: c.TLS.Key, ACME: c.TLS.ACME,
		Smarthost: c.Outbound.Smarthost, NoOutbound: c.Outbound.Disabled, DiskReserve: c.Limits.DiskReserve,
		Clamd: c.Inbound.Clamd, MessageSize: c.Limits.MessageSize,
		Files:     c.startupFiles(),
		LacksJoin: c.foundsWhenEmpty(),
		Resolver:  c.Outbound.NewResolver, Runs: func() bool { return Runs(c.Node.Data) },
	}
	h.Allow, _ = c.Outbound.allowed() // Validated reports the error
	for _, l := range c.Listen.Addresses() {
		h.Listeners = append(h.Listeners, admin.Listen(l))
	}
	return h
}

// startupFiles returns the value of doctor.Host.Files.
func (c Config) startupFiles() map[string]string {
	files := map[string]string{"[tls] lmtp_clients": c.TLS.LMTPClients, "[cluster] secret_file": c.Cluster.SecretFile}
	if c.TLS.ACME {
		files["[tls] acme_ca_file"] = c.TLS.ACMECAFile
	}
	if c.Outbound.Smarthost != "" {
		files["[outbound] password_file"] = c.Outbound.PasswordFile
	}
	return files
}
