package node

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/dnsd"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/hostport"
)

// Config is the configuration of one node. The toml tags are the keys of the configuration file,
// which cmd/covey reads along with the environment. DefaultConfig has the defaults.
//
// docs/reference/configuration.md is generated from the comments on the table types and their fields, so they
// are written for operators.
type Config struct {
	Node    NodeConfig    `toml:"node"`
	Listen  ListenConfig  `toml:"listen"`
	TLS     TLSConfig     `toml:"tls"`
	Limits  LimitsConfig  `toml:"limits"`
	Cluster ClusterConfig `toml:"cluster"`

	Inbound  InboundConfig  `toml:"inbound"`
	Outbound OutboundConfig `toml:"outbound"`
	DNS      DNSConfig      `toml:"dns"`
	DAV      DAVConfig      `toml:"dav"`
	Webmail  WebmailConfig  `toml:"webmail"`

	Version string       `toml:"-"` // shown in status and logs
	Files   int          `toml:"-"` // open file limit of the process; 0 for no limit
	Logger  *slog.Logger `toml:"-"` // if nil, logs are discarded

	// Demo marks a node of covey demo. It changes only the overview of the console.
	Demo bool `toml:"-"`

	// MayRehearse makes a node that was restored from a backup leave Node.Drop to the live node on the
	// same host. covey serve sets it if it has a port offset and [node] drop is not configured.
	MayRehearse bool `toml:"-"`

	// HostTimeZone returns the time zone that a new cluster starts with, as `covey cluster set
	// --time-zone` accepts it. If it is nil, that is UTC.
	HostTimeZone func() (string, error) `toml:"-"`

	// Getenv returns the AWS variables for the backup destination in [cluster] setup_file. If it is
	// nil, none is set.
	Getenv func(name string) string `toml:"-"`

	// Sidecar is never called.
	//
	// Deprecated: The node answers all MTA lookups itself.
	Sidecar func() *exec.Cmd `toml:"-"`
}

// NodeConfig is the [node] table.
type NodeConfig struct {
	Data     string `toml:"data"`     // Data directory, which holds everything that the node stores. Created if missing.
	Hostname string `toml:"hostname"` // Public host name, used in greetings, Received headers and DNS records. If empty, the system's host name, with its domain from /etc/hosts.
	Debug    bool   `toml:"debug"`    // Write debug log lines and serve pprof on the metrics listener.

	// IP address or host name at which other nodes reach this one. If empty, the address in
	// [listen] peer or that of the interface leading to them.
	Advertise string `toml:"advertise"`
	Zone      string `toml:"zone"` // Failure zone, such as a rack. A shard's replicas are spread across zones.

	// The name in advertise belongs to one node at a time, as a pod's name does. A new node then
	// replaces a dead member with the same peer address, and a node that starts after its removal
	// moves its data aside and joins as a new node.
	StableName bool `toml:"stable_name"`

	// Join the cluster as a permanent standby, which keeps a copy of all mail but never votes, leads
	// or delays a delivery. Applies only when the node first joins.
	Standby bool `toml:"standby"`

	// Bytes per second at which a permanent standby copies whole shards, at least 64 KiB; 0 for no
	// limit. New mail is replicated without a limit.
	StandbyBandwidth int64 `toml:"standby_bandwidth"`

	// How long a stopping node keeps serving while /readyz reports it as not ready, so that load
	// balancers can send clients elsewhere.
	Drain Duration `toml:"drain"`

	// Directory in which covey sendmail leaves messages. It is not used until covey hostmail enable
	// is run. If empty, this node picks up no mail. A restored node that runs with --port-offset does
	// not use the default.
	Drop string `toml:"drop"`
}

// ListenConfig is the [listen] table. Each service has a list of addresses, written host:port or
// unix:/path. An empty host means all interfaces. An empty list turns the service off.
type ListenConfig struct {
	SMTP        []string `toml:"smtp"`        // Inbound mail from other servers.
	Submission  []string `toml:"submission"`  // Mail from users, with STARTTLS.
	Submissions []string `toml:"submissions"` // Mail from users, with implicit TLS.
	LMTP        []string `toml:"lmtp"`        // Mail from an MTA in front of Covey.
	Devices     []string `toml:"devices"`     // Mail without a login from the devices in the route table. Keep it unreachable from the Internet.
	IMAP        []string `toml:"imap"`        // IMAP with STARTTLS.
	IMAPS       []string `toml:"imaps"`       // IMAP with implicit TLS.
	POP3        []string `toml:"pop3"`        // POP3 with STLS.
	POP3S       []string `toml:"pop3s"`       // POP3 with implicit TLS.
	ManageSieve []string `toml:"managesieve"` // ManageSieve with STARTTLS, for editing Sieve scripts. The standard port is 4190.
	HTTP        []string `toml:"http"`        // Webmail without TLS. Logins are accepted only from this host and from [limits] http_proxies.
	HTTPS       []string `toml:"https"`       // Webmail over TLS.
	Metrics     []string `toml:"metrics"`     // /metrics, /healthz, /readyz and /status.json. This listener has no authentication.

	DNS []string `toml:"dns"` // Authoritative DNS (UDP and TCP) for [dns] name, which resolves to the nodes that are ready.

	// The admin console and the HTTP API. They use TLS unless the address is a loopback address or a
	// Unix socket.
	Console []string `toml:"console"`

	// Host names under which the console is served, in addition to [node] hostname, the cluster's
	// client host name, localhost and IP addresses.
	ConsoleHosts []string `toml:"console_hosts"`

	Socketmap []string `toml:"socketmap"` // Socketmap lookups of recipients, senders and routes for an MTA. Open to loopback and [limits] lmtp_peers.
	Auth      []string `toml:"auth"`      // Dovecot-compatible SASL authentication for an MTA. Open to loopback and [limits] lmtp_peers.

	// Networks (CIDR) of load balancers that use the PROXY protocol, version 1 or 2. They must send
	// the header on every TCP listener for SMTP, LMTP, IMAP, POP3, ManageSieve and HTTP, and may send
	// it on the metrics listener. It is never read from other hosts. A host that is also in
	// [limits] http_proxies may leave it out on HTTP listeners.
	ProxyProtocol []string `toml:"proxy_protocol"`

	// Octal file mode, such as "0666", of all Unix sockets except the admin socket. If empty, the
	// umask applies.
	UnixMode string `toml:"unix_mode"`

	Peer   []string `toml:"peer"`   // Traffic between nodes (TCP, mutual TLS). Leave both peer and gossip empty for a standalone node.
	Gossip []string `toml:"gossip"` // Failure detection between nodes (UDP and TCP). Hosts must be IP addresses or empty, all with the same port.
}

// TLSConfig is the [tls] table. The node uses the files in cert and key if they are set, and reloads
// them within a minute when they are replaced. Otherwise it uses the cluster's ACME certificates,
// or else a self-signed certificate that it creates in its data directory.
type TLSConfig struct {
	Cert string `toml:"cert"` // PEM file with the certificate chain.
	Key  string `toml:"key"`  // PEM file with the private key.

	// Obtain and renew certificates automatically, and agree to the CA's terms of service. Set it on
	// every node. The CA must be able to reach [listen] https on port 443 or http on port 80.
	ACME          bool   `toml:"acme"`
	ACMEEmail     string `toml:"acme_email"`     // Contact address to give to the CA. Optional.
	ACMEDirectory string `toml:"acme_directory"` // Directory URL of the CA. If empty, Let's Encrypt.
	ACMECAFile    string `toml:"acme_ca_file"`   // PEM file with the CA certificates that verify the server in acme_directory. If empty, the system's.

	// Keep the key of the ACME certificate for the nodes' host names across renewals, so that TLSA (DANE)
	// records stay valid. covey doctor prints the records. It applies to the cluster if any node sets it.
	ACMEKeepKey bool `toml:"acme_keep_key"`

	// Increase this number to replace the kept key with the next one, whose TLSA record must already be
	// published. It must exceed the highest number that any node has had, which covey doctor prints.
	ACMEKeyGeneration int `toml:"acme_key_generation"`

	// Tell browsers to use only HTTPS for webmail's host names for a year, without subdomains. The header
	// is sent only with a valid certificate from a CA. covey init turns this on for a new server.
	HSTS bool `toml:"hsts"`

	// Allow only AEAD cipher suites (AES-GCM and ChaCha20-Poly1305) for webmail and the console. covey init
	// turns this on for a new server.
	HTTPSAEADOnly bool `toml:"https_aead_only"`

	// Allow only AEAD cipher suites on the SMTP, LMTP, IMAP, POP3 and ManageSieve listeners. Old printers,
	// mail clients and mail servers may then fail to connect, or send without TLS.
	MailAEADOnly bool `toml:"mail_aead_only"`

	// PEM file with CA certificates. A client that presents a certificate from one of them may use
	// LMTP from any address.
	LMTPClients string `toml:"lmtp_clients"`
}

// LimitsConfig is the [limits] table. A value of zero selects the default, unless the key's
// description gives it another meaning.
type LimitsConfig struct {
	MessageSize     int64    `toml:"message_size"`      // Maximum size of a message.
	Recipients      int      `toml:"recipients"`        // Maximum number of recipients per SMTP transaction.
	Quota           int64    `toml:"quota"`             // Default quota for new accounts; 0 for no limit. Cluster-wide: see [cluster].
	Connections     int      `toml:"connections"`       // Maximum connections per listener. Reduced if the open file limit or memory is too low.
	PerAddress      int      `toml:"per_address"`       // Maximum connections per listener from one remote address that have not logged in.
	SessionsPerUser int      `toml:"sessions_per_user"` // Maximum IMAP sessions per account. Every other protocol with a login has a separate limit of the same size.
	LMTPPeers       []string `toml:"lmtp_peers"`        // Networks (CIDR) allowed to use the lmtp, socketmap and auth listeners, in addition to loopback.
	HTTPProxies     []string `toml:"http_proxies"`      // Networks (CIDR) of reverse proxies that are trusted to report the client's address to webmail.
	ClearTextLogin  string   `toml:"clear_text_login"`  // Where logins without TLS are allowed: "loopback" or "never".
	LocalSenders    string   `toml:"local_senders"`     // How to treat unauthenticated mail on port 25 whose sender is in one of your domains: "mark" (accept, and add a warning header), "refuse" (reject) or "take" (accept).
	DiskReserve     int64    `toml:"disk_reserve"`      // Disk space held in reserve, so that mail can still be read and deleted when the disk is full.
	CheckpointEvery Duration `toml:"checkpoint_every"`  // How often each shard's database is synced to disk. It is also synced after 64 MiB of changes.
	CompactEvery    Duration `toml:"compact_every"`     // How often the log is checked for segments to compact or compress.
	CompressAfter   Duration `toml:"compress_after"`    // How old a full log segment must be before it is compressed, if the cluster has compression on.
	PackAfter       Duration `toml:"pack_after"`        // How old a message must be before its metadata is packed with that of others in its folder. Also the longest time between searches for such messages. 0 means the default.
	ScrubEvery      Duration `toml:"scrub_every"`       // The period over which every message and database is read once and verified.
	SegmentSize     int64    `toml:"segment_size"`      // Size of a log segment, from 1 MiB to 1 GiB.
	LogKeep         int64    `toml:"log_keep"`          // Log retained per shard for replicas that are behind. A replica that is further behind receives a snapshot.

	// Disk space for the mail log, which covey trace searches; at least 1 MiB, or 0 for the default. The oldest entries are deleted first.
	MailLogSize int64 `toml:"mail_log_size"`

	// Total memory that the node may use. If 0, the cgroup limit or GOMEMLIMIT, or else half of the
	// machine's memory.
	Memory int64 `toml:"memory"`

	// Maximum remote recipients per account per hour through this node; 0 for no limit.
	OutboundRecipients int `toml:"outbound_recipients"`

	// How long webmail delays a sent message so that the user can undo it; 0 turns undo off.
	UndoSend Duration `toml:"undo_send"`

	// Time between TCP keepalives to an idle IMAP client. Keep it below the idle timeout
	// of any firewall or load balancer in front of the node.
	IMAPKeepAlive Duration `toml:"imap_keepalive"`
}

// WebmailConfig is the [webmail] table.
type WebmailConfig struct {
	// Do not suggest the other accounts in a user's domain as recipients. Set this if the users of a
	// domain should not see each other's names and addresses. It also overrides every domain's colleagues
	// setting, and leaves the sharing of calendars to admins.
	HideColleagues bool `toml:"hide_colleagues"`
}

// OutboundConfig is the [outbound] table. This table controls the delivery of mail to remote servers.
type OutboundConfig struct {
	Disabled     bool     `toml:"disabled"`      // Do not accept or send outbound mail, or send push notifications, on this node.
	Smarthost    string   `toml:"smarthost"`     // Relay all outbound mail through this host:port. If empty, deliver to each domain's MX hosts.
	User         string   `toml:"user"`          // User name for the smarthost, which must then have a valid TLS certificate. If empty, do not authenticate.
	PasswordFile string   `toml:"password_file"` // File containing the smarthost password. Read at startup.
	Unsigned     bool     `toml:"unsigned"`      // Do not add DKIM signatures to mail submitted to this node, for example if the smarthost signs.
	Resolver     []string `toml:"resolver"`      // DNS servers, with port 53 unless specified. If empty, the system's servers.
	Port         int      `toml:"port"`          // SMTP port of remote servers.
	Source       []string `toml:"source"`        // Local IP addresses to send from, one each for IPv4 and IPv6. A family without an address is not used. If empty, the system chooses.
	Allow        []string `toml:"allow"`         // Private networks (CIDR) that outbound mail may be delivered to.

	// Whether to verify servers with DANE, which needs a resolver that validates DNSSEC: "auto" (only
	// with a resolver on loopback), "on" (you trust the network path to the resolver) or "off".
	DANE string `toml:"dane"`
}

// ClusterConfig is the [cluster] table. A new node forms its own cluster unless join is set. The
// keys replicas, rebuild_after and [limits] quota are cluster-wide: they are read from the
// configuration only while the cluster has a single node. After that, use "covey cluster set".
type ClusterConfig struct {
	SecretFile   string   `toml:"secret_file"`   // File (mode 0600) with the secret that all nodes share. If empty, cluster.secret in the data directory.
	Init         bool     `toml:"init"`          // Form a new cluster from the nodes in join. Give all nodes the same list; the first forms the cluster once the others confirm that they have none.
	Join         []string `toml:"join"`          // Peer addresses (host:port) of nodes in the cluster to join.
	Replicas     int      `toml:"replicas"`      // Replicas of each mailbox shard: 1, 3 or 5. A cluster with too few nodes uses fewer.
	Shards       int      `toml:"shards"`        // Number of mailbox shards of a new cluster. To add shards later, use covey cluster set.
	RebuildAfter Duration `toml:"rebuild_after"` // How long a node can be down before its replicas are rebuilt on other nodes.
	SetupFile    string   `toml:"setup_file"`    // File in the format of covey apply, which is applied once if this node founds a new cluster. Give all nodes the same file, so that another can finish that.

	// Set only while restoring all nodes from backups. Accepts outdated disks and delays elections
	// until every node has reported its copy.
	AcceptOlderDisks bool `toml:"accept_older_disks"`

	// When an upgrade is finalized: "automatic", once all nodes are upgraded, or "manual", by covey cluster
	// finalize. If empty, automatic, unless the current upgrade began as manual. One manual node holds the
	// whole cluster. Use the variable, because a version that lacks this key rejects the file.
	Finalize string `toml:"finalize"`
}

// Duration is a time.Duration written as "90s", "10m" or "7d". A bare number means seconds.
type Duration time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := settings.ParseDuration(string(b))
	*d = Duration(v)
	return err
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// DefaultConfig returns the default configuration for the data directory, with offset added to
// every standard port.
func DefaultConfig(data string, offset int) Config {
	on := func(host string, port int) []string {
		return []string{host + ":" + strconv.Itoa(port+offset)}
	}
	return Config{
		Node: NodeConfig{Data: data, Drop: drop.DefaultDir},
		Listen: ListenConfig{
			SMTP: on("", 25), Submission: on("", 587), Submissions: on("", 465),
			IMAP: on("", 143), IMAPS: on("", 993), POP3: on("", 110), POP3S: on("", 995),
			LMTP:    append(on("127.0.0.1", 24), "unix:"+data+"/lmtp.sock"),
			Metrics: on("127.0.0.1", 9925),
			Peer:    on("", 7947), Gossip: on("", 7946),
		},
		Limits: LimitsConfig{
			MessageSize: 50 << 20, Recipients: 100, Connections: 8000, PerAddress: 50, SessionsPerUser: 50,
			ClearTextLogin: "loopback", LocalSenders: "mark", DiskReserve: 64 << 20, CheckpointEvery: Duration(time.Minute),
			CompactEvery: Duration(5 * time.Second), ScrubEvery: Duration(7 * 24 * time.Hour), SegmentSize: 64 << 20, LogKeep: 256 << 20,
			OutboundRecipients: 500, UndoSend: Duration(15 * time.Second), CompressAfter: Duration(24 * time.Hour),
			IMAPKeepAlive: Duration(10 * time.Minute), MailLogSize: 256 << 20, PackAfter: Duration(24 * time.Hour),
		},
		DNS:      DNSConfig{TTL: Duration(dnsd.DefaultTTL), RateLimit: dnsd.DefaultRateLimit},
		Inbound:  defaultInbound(),
		Outbound: OutboundConfig{Port: 25, DANE: "auto"},
		Cluster:  ClusterConfig{Replicas: 3, Shards: 16, RebuildAfter: Duration(10 * time.Minute)},
	}
}

// validate checks the configuration as far as possible without side effects, and fills in defaults.
func (c *Config) validate() error {
	if c.Node.Data == "" {
		return covey.Errorf(covey.Invalid, "no data directory: set [node] data, COVEY_NODE_DATA or --data DIR")
	}
	c.fillDefaults()
	if err := c.Limits.validate(); err != nil {
		return err
	}
	if err := c.Inbound.validate(); err != nil {
		return err
	}
	if err := c.Outbound.validate(); err != nil {
		return err
	}
	if err := c.DAV.validate(); err != nil {
		return err
	}
	if err := c.validateCluster(); err != nil {
		return err
	}
	if (c.TLS.Cert == "") != (c.TLS.Key == "") {
		return covey.Errorf(covey.Invalid, "[tls] cert and key must both be set or both be empty")
	}
	if err := c.TLS.validateACME(); err != nil {
		return err
	}
	if _, err := c.Listen.mode(); err != nil {
		return err
	}
	if _, err := c.Listen.proxies(); err != nil {
		return err
	}
	for _, l := range c.Listen.services() {
		for _, a := range l.addrs {
			if err := checkListen(l.name, a); err != nil {
				return err
			}
		}
	}
	for _, name := range c.Listen.ConsoleHosts {
		if _, err := covey.ParseDomain(name); err != nil {
			return covey.Errorf(covey.Invalid, "[listen] console_hosts: %q is not a host name without a port", name)
		}
	}
	if c.Node.Hostname == "" {
		c.Node.Hostname = systemHostname()
	}
	if _, err := covey.ParseDomain(c.Node.Hostname); err != nil {
		return covey.Errorf(covey.Invalid, "[node] hostname %q is not a host name", c.Node.Hostname)
	}
	if name, err := idna.Lookup.ToASCII(c.Node.Hostname); err == nil { // greetings must be ASCII
		c.Node.Hostname = name
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c.validateDNS()
}

// systemHostname returns this host's name, qualified with its domain if /etc/hosts has it. Many
// systems report only the first label, and remote servers reject mail from a host that greets them
// with such a name.
func systemHostname() string {
	name, _ := os.Hostname()
	if strings.Contains(name, ".") {
		return name
	}
	canonical, _ := hostsOnly().LookupCNAME(context.Background(), name) // no DNS query, so it cannot block
	return withDomain(name, canonical)
}

// withDomain returns canonical if that is name plus a domain. Otherwise it returns name.
func withDomain(name, canonical string) string {
	canonical = strings.TrimSuffix(canonical, ".")
	if len(canonical) > len(name)+1 && strings.EqualFold(canonical[:len(name)+1], name+".") {
		return canonical
	}
	return name
}

func (c *Config) fillDefaults() {
	def := DefaultConfig(c.Node.Data, 0)
	l, d := &c.Limits, def.Limits
	l.MessageSize = cmp.Or(l.MessageSize, d.MessageSize)
	l.Recipients = cmp.Or(l.Recipients, d.Recipients)
	l.Connections = cmp.Or(l.Connections, d.Connections)
	l.IMAPKeepAlive = cmp.Or(l.IMAPKeepAlive, d.IMAPKeepAlive)
	l.PerAddress = cmp.Or(l.PerAddress, d.PerAddress)
	l.SessionsPerUser = cmp.Or(l.SessionsPerUser, d.SessionsPerUser)
	l.ClearTextLogin = cmp.Or(l.ClearTextLogin, d.ClearTextLogin)
	l.LocalSenders = cmp.Or(l.LocalSenders, d.LocalSenders)
	l.DiskReserve = cmp.Or(l.DiskReserve, d.DiskReserve)
	l.CheckpointEvery = cmp.Or(l.CheckpointEvery, d.CheckpointEvery)
	l.CompactEvery = cmp.Or(l.CompactEvery, d.CompactEvery)
	l.CompressAfter = cmp.Or(l.CompressAfter, d.CompressAfter)
	l.PackAfter = cmp.Or(l.PackAfter, d.PackAfter)
	l.ScrubEvery = cmp.Or(l.ScrubEvery, d.ScrubEvery)
	l.SegmentSize = cmp.Or(l.SegmentSize, d.SegmentSize)
	l.LogKeep = cmp.Or(l.LogKeep, d.LogKeep)
	l.MailLogSize = cmp.Or(l.MailLogSize, d.MailLogSize)
	c.Outbound.Port = cmp.Or(c.Outbound.Port, def.Outbound.Port)
	c.Outbound.DANE = cmp.Or(c.Outbound.DANE, def.Outbound.DANE)
	c.DNS.TTL = cmp.Or(c.DNS.TTL, def.DNS.TTL)
	c.DNS.RateLimit = cmp.Or(c.DNS.RateLimit, def.DNS.RateLimit)
	c.Cluster.Replicas = cmp.Or(c.Cluster.Replicas, def.Cluster.Replicas)
	c.Cluster.Shards = cmp.Or(c.Cluster.Shards, def.Cluster.Shards)
	c.Cluster.RebuildAfter = cmp.Or(c.Cluster.RebuildAfter, def.Cluster.RebuildAfter)
}

// connections returns the connection limit per listener: the configured value, reduced if there
// would not be enough file descriptors. Without a descriptor, a connection cannot even be rejected
// properly.
func (c Config) connections() int {
	return min(c.Limits.Connections, cmp.Or(c.filesPerListener(), c.Limits.Connections))
}

// clientListeners returns the number of listeners that share the open file limit.
func (c Config) clientListeners() (n int) {
	for _, s := range c.Listen.services() {
		if s.name != "metrics" {
			n += len(s.addrs)
		}
	}
	return n
}

// filesPerListener divides the open file limit evenly. It returns 0 if there is no limit.
func (c Config) filesPerListener() int {
	listeners := c.clientListeners()
	if c.Files == 0 || listeners == 0 {
		return 0
	}
	// Each shard has a database and a write-ahead log. The other reserved descriptors are for log
	// segments, listeners, admin connections and the runtime.
	reserved := 4*(c.Cluster.Shards+1) + listeners + 128
	const minConns = 8
	return max((c.Files-reserved)/listeners, minConns)
}

func (l LimitsConfig) validate() error {
	for _, k := range []struct {
		name  string
		value int64
	}{
		{"message_size", l.MessageSize}, {"recipients", int64(l.Recipients)}, {"quota", l.Quota},
		{"connections", int64(l.Connections)}, {"per_address", int64(l.PerAddress)},
		{"sessions_per_user", int64(l.SessionsPerUser)}, {"disk_reserve", l.DiskReserve},
		{"checkpoint_every", int64(l.CheckpointEvery)}, {"compact_every", int64(l.CompactEvery)}, {"compress_after", int64(l.CompressAfter)},
		{"pack_after", int64(l.PackAfter)}, {"scrub_every", int64(l.ScrubEvery)}, {"segment_size", l.SegmentSize}, {"log_keep", l.LogKeep},
		{"outbound_recipients", int64(l.OutboundRecipients)}, {"undo_send", int64(l.UndoSend)}, {"imap_keepalive", int64(l.IMAPKeepAlive)},
	} {
		if k.value < 0 {
			return covey.Errorf(covey.Invalid, "[limits] %s is negative", k.name)
		}
	}
	const minSegment, maxSegment = 1 << 20, 1 << 30
	if l.SegmentSize < minSegment || l.SegmentSize > maxSegment {
		return covey.Errorf(covey.Invalid, "[limits] segment_size is %d: expected %d to %d", l.SegmentSize, minSegment, maxSegment)
	}
	const minMailLog = 1 << 20
	if l.MailLogSize < minMailLog {
		return covey.Errorf(covey.Invalid, "[limits] mail_log_size is %d: expected at least 1MiB", l.MailLogSize)
	}
	const maxKeepAlive = 32_767 * time.Second // Linux rejects more
	keepAlive := time.Duration(l.IMAPKeepAlive)
	if keepAlive != 0 && (keepAlive < time.Second || keepAlive > maxKeepAlive) {
		return covey.Errorf(covey.Invalid, "[limits] imap_keepalive is %v: expected 1s to %v", keepAlive, maxKeepAlive)
	}
	if l.Memory != 0 && l.Memory < minMemory {
		return covey.Errorf(covey.Invalid, "[limits] memory is %d bytes: expected at least %d MiB, or 0 to detect the limit", l.Memory, minMemory>>20)
	}
	if l.ClearTextLogin != "loopback" && l.ClearTextLogin != "never" {
		return covey.Errorf(covey.Invalid, `[limits] clear_text_login is %q: expected "loopback" or "never"`, l.ClearTextLogin)
	}
	if _, ok := localSenderPolicies[l.LocalSenders]; !ok {
		return covey.Errorf(covey.Invalid, `[limits] local_senders is %q: expected "mark" (accept, and add a warning header), "refuse" or "take"`, l.LocalSenders)
	}
	if _, err := parsePrefixes("[limits] http_proxies", l.HTTPProxies); err != nil {
		return err
	}
	_, err := parsePrefixes("[limits] lmtp_peers", l.LMTPPeers)
	return err
}

func checkListen(service, addr string) error {
	if path, ok := strings.CutPrefix(addr, "unix:"); ok {
		if !strings.HasPrefix(path, "/") {
			return covey.Errorf(covey.Invalid, "[listen] %s: %q: a Unix socket needs an absolute path", service, addr)
		}
		return nil
	}
	_, port, ok := hostport.Split(addr)
	if !ok {
		return covey.Errorf(covey.Invalid, "[listen] %s: %q: expected host:port or unix:/path", service, addr)
	}
	if service == "lmtp" && port == 25 { // RFC 2033 section 5
		return covey.Errorf(covey.Invalid, "[listen] lmtp: %q: LMTP must not be on port 25", addr)
	}
	return nil
}

// mode returns the file mode for Unix sockets, or 0 to leave it to the umask.
func (l ListenConfig) mode() (os.FileMode, error) {
	if l.UnixMode == "" {
		return 0, nil
	}
	mode, err := strconv.ParseUint(l.UnixMode, 8, 32)
	if err != nil || mode == 0 || mode > 0o777 {
		return 0, covey.Errorf(covey.Invalid, "[listen] unix_mode is %q: expected octal digits such as 0660", l.UnixMode)
	}
	return os.FileMode(mode), nil
}

// A service is one key of the [listen] table.
type service struct {
	name  string
	addrs []string
}

func (l ListenConfig) services() []service {
	return []service{
		{"smtp", l.SMTP}, {"submission", l.Submission}, {"submissions", l.Submissions}, {"lmtp", l.LMTP}, {"devices", l.Devices},
		{"socketmap", l.Socketmap}, {"auth", l.Auth}, {"dns", l.DNS},
		{"imap", l.IMAP}, {"imaps", l.IMAPS}, {"pop3", l.POP3}, {"pop3s", l.POP3S}, {"managesieve", l.ManageSieve},
		{"http", l.HTTP}, {"https", l.HTTPS}, {"console", l.Console}, {"metrics", l.Metrics},
	}
}
