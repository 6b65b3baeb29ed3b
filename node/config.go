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
	"github.com/covey-mail/covey/internal/hostport"
)

// Config is the configuration of one node. The toml names are the keys of the
// configuration file; cmd/covey reads it and the environment.
type Config struct {
	Node    NodeConfig    `toml:"node"`
	Listen  ListenConfig  `toml:"listen"`
	TLS     TLSConfig     `toml:"tls"`
	Limits  LimitsConfig  `toml:"limits"`
	Cluster ClusterConfig `toml:"cluster"`

	Outbound OutboundConfig `toml:"outbound"`

	Version string       `toml:"-"` // of the program, for status and logs
	Files   int          `toml:"-"` // most descriptors that the process may have open; 0: no bound
	Logger  *slog.Logger `toml:"-"` // nil: discard

	// Sidecar is never called.
	//
	// Deprecated: The node answers all MTA lookups itself.
	Sidecar func() *exec.Cmd `toml:"-"`
}

// NodeConfig is the [node] table.
type NodeConfig struct {
	Data     string `toml:"data"`     // the data folder; required
	Hostname string `toml:"hostname"` // said in greetings and Received lines; empty: the host's name
	Debug    bool   `toml:"debug"`    // pprof on the metrics listener, debug log lines

	// Advertise is the IP address or host name at which other nodes reach this one;
	// empty: that of [listen] peer, or of the interface that leads to them.
	Advertise string `toml:"advertise"`
	Zone      string `toml:"zone"` // nodes that fail together name the same one; empty: none

	// Drain is how long a node that is told to stop serves on while /readyz says that
	// it is not ready: load balancers take that long to send clients elsewhere. 0.
	Drain Duration `toml:"drain"`
}

// ListenConfig is the [listen] table: for each service the addresses, host:port
// or unix:/path, that it listens on. An empty list turns a service off.
type ListenConfig struct {
	SMTP        []string `toml:"smtp"`
	Submission  []string `toml:"submission"`
	Submissions []string `toml:"submissions"`
	LMTP        []string `toml:"lmtp"`
	IMAP        []string `toml:"imap"`
	IMAPS       []string `toml:"imaps"`
	POP3        []string `toml:"pop3"`
	POP3S       []string `toml:"pop3s"`
	HTTP        []string `toml:"http"`  // webmail; passwords come in from this host and known proxies alone
	HTTPS       []string `toml:"https"` // webmail
	Metrics     []string `toml:"metrics"`

	// For an MTA in front: loopback and [limits] lmtp_peers may connect.
	Socketmap []string `toml:"socketmap"` // where mailboxes are, who exists: see package mta
	Auth      []string `toml:"auth"`      // log-ins of its users, by Dovecot's protocol

	// UnixMode is the mode of all Unix sockets but the admin socket, in octal; empty: as the umask has it.
	UnixMode string `toml:"unix_mode"`

	// For other nodes: both or neither, host:port. A node that listens on neither
	// stays alone.
	Peer   []string `toml:"peer"`   // TCP
	Gossip []string `toml:"gossip"` // UDP and TCP; hosts are IP addresses or empty, the port is one
}

// TLSConfig is the [tls] table. Without both, a self-signed certificate is made
// once and kept in the data folder.
type TLSConfig struct {
	Cert string `toml:"cert"` // file with the certificate chain, PEM
	Key  string `toml:"key"`  // file with its private key, PEM

	// LMTPClients is a file with certificates of authorities, PEM: who shows a certificate of
	// one of them may speak LMTP from anywhere. Empty: [limits] lmtp_peers alone may.
	LMTPClients string `toml:"lmtp_clients"`
}

// LimitsConfig is the [limits] table. Zero means the default beside it.
type LimitsConfig struct {
	MessageSize     int64    `toml:"message_size"`      // bytes of one message; 50 MiB
	Recipients      int      `toml:"recipients"`        // of one transaction; 100
	Quota           int64    `toml:"quota"`             // bytes, of accounts made without a quota of their own; 0: none
	Connections     int      `toml:"connections"`       // of each listener; 4,000, or fewer where there are not enough descriptors
	PerAddress      int      `toml:"per_address"`       // connections of each listener from one remote address; 50
	SessionsPerUser int      `toml:"sessions_per_user"` // IMAP sessions of one account; 50
	LMTPPeers       []string `toml:"lmtp_peers"`        // networks beside loopback that may speak LMTP, and connect to [listen] socketmap and auth, as CIDR
	HTTPProxies     []string `toml:"http_proxies"`      // networks of proxies in front of [listen] http and https, as CIDR: they say from where a request comes
	ClearTextLogin  string   `toml:"clear_text_login"`  // "loopback" or "never"; loopback
	LocalSenders    string   `toml:"local_senders"`     // "mark", "refuse" or "take": mail on port 25 from an address of ours; mark
	DiskReserve     int64    `toml:"disk_reserve"`      // bytes kept free for reading and deleting; 64 MiB
	CheckpointEvery Duration `toml:"checkpoint_every"`  // how often each shard's database is put on disk, if 64 MiB of commands do not come before; 60s
	CompactEvery    Duration `toml:"compact_every"`     // how often the log is looked over for segments that are mostly dead; 5s
	ScrubEvery      Duration `toml:"scrub_every"`       // the time in which every message is read once and compared with its checksum; 168h
	SegmentSize     int64    `toml:"segment_size"`      // bytes of a segment of the log; 64 MiB
	LogKeep         int64    `toml:"log_keep"`          // bytes of the log kept of each shard for nodes that were away; 256 MiB

	// Memory is the bytes that the node may use in all. 0: as MemoryLimit finds.
	Memory int64 `toml:"memory"`

	// OutboundRecipients is to how many recipients on other servers an account may write within
	// an hour by way of this node; 0: any number. DefaultConfig has 500.
	OutboundRecipients int `toml:"outbound_recipients"`

	// UndoSend is for how long a message that was sent in webmail can be taken back; nobody gets
	// it before. 0: not at all. DefaultConfig has 15s.
	UndoSend Duration `toml:"undo_send"`
}

// OutboundConfig is the [outbound] table: how mail leaves for other servers.
type OutboundConfig struct {
	Disabled     bool     `toml:"disabled"`      // users reach nobody elsewhere by this node, and it sends nothing
	Smarthost    string   `toml:"smarthost"`     // host:port of a server that all mail goes by; empty: the servers of its domains
	User         string   `toml:"user"`          // for the smarthost; empty: no log-in
	PasswordFile string   `toml:"password_file"` // with the user's password, read at the start
	Unsigned     bool     `toml:"unsigned"`      // what users send by this node gets no DKIM signature, as where the smarthost signs
	Resolver     []string `toml:"resolver"`      // DNS servers, the port being 53 if none is given; those of the machine
	Port         int      `toml:"port"`          // of other servers; 25
	Source       []string `toml:"source"`        // this node's IP addresses that mail leaves from, one a family; a family without one is not used. Empty: what the machine takes
	Allow        []string `toml:"allow"`         // networks that mail may go to though they are not of the public Internet, as CIDR
}

// ClusterConfig is the [cluster] table.
type ClusterConfig struct {
	SecretFile   string   `toml:"secret_file"`   // what all nodes share; DIR/cluster.secret
	Init         bool     `toml:"init"`          // make the cluster with the nodes in Join, if this is the first of them
	Join         []string `toml:"join"`          // host:port of the peer listeners of nodes
	Replicas     int      `toml:"replicas"`      // wanted of each mailbox shard, 1, 3 or 5; 3. Fewer while there are fewer nodes
	Shards       int      `toml:"shards"`        // mailbox shards, fixed when the data folder is made; 16
	RebuildAfter Duration `toml:"rebuild_after"` // a node gone for so long has its replicas rebuilt elsewhere; 10m

	// AcceptOlderDisks is for restoring all nodes from backups: older disks are accepted, and
	// groups elect no leader until every node has reported what its copy holds.
	AcceptOlderDisks bool `toml:"accept_older_disks"`
}

// Duration is a time.Duration written as "90s" or "10m"; a number alone is seconds.
type Duration time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(b []byte) error {
	text := string(b)
	if text != "" && strings.Trim(text, "0123456789") == "" {
		text += "s"
	}
	if days, rest, ok := strings.Cut(text, "d"); ok && len(days) <= 6 && strings.Trim(days, "0123456789") == "" {
		n, _ := strconv.Atoi(days) // digits, or nothing, which is not a time below
		text = strconv.Itoa(24*n) + "h" + rest
		if days == "" {
			text = ""
		}
	}
	v, err := time.ParseDuration(text)
	if err == nil && v < 0 {
		err = covey.Errorf(covey.Invalid, "duration %q is negative", b)
	}
	*d = Duration(v)
	return err
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// DefaultConfig returns the configuration of a node on the standard ports, each
// raised by offset, with its data in data.
func DefaultConfig(data string, offset int) Config {
	on := func(host string, port int) []string {
		return []string{host + ":" + strconv.Itoa(port+offset)}
	}
	return Config{
		Node: NodeConfig{Data: data},
		Listen: ListenConfig{
			SMTP: on("", 25), Submission: on("", 587), Submissions: on("", 465),
			IMAP: on("", 143), IMAPS: on("", 993), POP3: on("", 110), POP3S: on("", 995),
			LMTP:    append(on("127.0.0.1", 24), "unix:"+data+"/lmtp.sock"),
			Metrics: on("127.0.0.1", 9925),
			Peer:    on("", 7947), Gossip: on("", 7946),
		},
		Limits: LimitsConfig{
			MessageSize: 50 << 20, Recipients: 100, Connections: 4000, PerAddress: 50, SessionsPerUser: 50,
			ClearTextLogin: "loopback", LocalSenders: "mark", DiskReserve: 64 << 20, CheckpointEvery: Duration(time.Minute),
			CompactEvery: Duration(5 * time.Second), ScrubEvery: Duration(7 * 24 * time.Hour), SegmentSize: 64 << 20, LogKeep: 256 << 20,
			OutboundRecipients: 500, UndoSend: Duration(15 * time.Second),
		},
		Outbound: OutboundConfig{Port: 25},
		Cluster:  ClusterConfig{Replicas: 3, Shards: 16, RebuildAfter: Duration(10 * time.Minute)},
	}
}

// validate checks what can be checked without touching anything and fills in
// what is left open.
func (c *Config) validate() error {
	if c.Node.Data == "" {
		return covey.Errorf(covey.Invalid, "no data folder: set [node] data, COVEY_NODE_DATA or --data DIR")
	}
	c.fill()
	if err := c.Limits.validate(); err != nil {
		return err
	}
	if err := c.Outbound.validate(); err != nil {
		return err
	}
	if err := c.validateCluster(); err != nil {
		return err
	}
	if (c.TLS.Cert == "") != (c.TLS.Key == "") {
		return covey.Errorf(covey.Invalid, "[tls] cert and key go together: set both or neither")
	}
	if _, err := c.Listen.mode(); err != nil {
		return err
	}
	for _, l := range c.Listen.services() {
		for _, a := range l.addrs {
			if err := checkListen(l.name, a); err != nil {
				return err
			}
		}
	}
	if c.Node.Hostname == "" {
		c.Node.Hostname = ownName()
	}
	if _, err := covey.ParseDomain(c.Node.Hostname); err != nil {
		return covey.Errorf(covey.Invalid, "[node] hostname %q is not a host name", c.Node.Hostname)
	}
	if name, err := idna.Lookup.ToASCII(c.Node.Hostname); err == nil { // greetings are in ASCII
		c.Node.Hostname = name
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// ownName returns the name of this host, with its domain where /etc/hosts has that: many systems call
// a host by the first part alone, and other servers refuse the mail of who greets them so.
func ownName() string {
	name, _ := os.Hostname()
	if strings.Contains(name, ".") {
		return name
	}
	canonical, _ := hostsOnly().LookupCNAME(context.Background(), name) // nothing is asked that could take long
	return withDomain(name, canonical)
}

// withDomain returns what a name is an abbreviation of, if it is one of canonical.
func withDomain(name, canonical string) string {
	canonical = strings.TrimSuffix(canonical, ".")
	if len(canonical) > len(name)+1 && strings.EqualFold(canonical[:len(name)+1], name+".") {
		return canonical
	}
	return name
}

// fill gives what is zero its default.
func (c *Config) fill() {
	def := DefaultConfig(c.Node.Data, 0)
	l, d := &c.Limits, def.Limits
	l.MessageSize = cmp.Or(l.MessageSize, d.MessageSize)
	l.Recipients = cmp.Or(l.Recipients, d.Recipients)
	l.Connections = cmp.Or(l.Connections, d.Connections)
	l.PerAddress = cmp.Or(l.PerAddress, d.PerAddress)
	l.SessionsPerUser = cmp.Or(l.SessionsPerUser, d.SessionsPerUser)
	l.ClearTextLogin = cmp.Or(l.ClearTextLogin, d.ClearTextLogin)
	l.LocalSenders = cmp.Or(l.LocalSenders, d.LocalSenders)
	l.DiskReserve = cmp.Or(l.DiskReserve, d.DiskReserve)
	l.CheckpointEvery = cmp.Or(l.CheckpointEvery, d.CheckpointEvery)
	l.CompactEvery = cmp.Or(l.CompactEvery, d.CompactEvery)
	l.ScrubEvery = cmp.Or(l.ScrubEvery, d.ScrubEvery)
	l.SegmentSize = cmp.Or(l.SegmentSize, d.SegmentSize)
	l.LogKeep = cmp.Or(l.LogKeep, d.LogKeep)
	c.Outbound.Port = cmp.Or(c.Outbound.Port, def.Outbound.Port)
	c.Cluster.Replicas = cmp.Or(c.Cluster.Replicas, def.Cluster.Replicas)
	c.Cluster.Shards = cmp.Or(c.Cluster.Shards, def.Cluster.Shards)
	c.Cluster.RebuildAfter = cmp.Or(c.Cluster.RebuildAfter, def.Cluster.RebuildAfter)
}

// connections returns how many connections each listener admits: as many as
// configured, or as descriptors are left when the node has its own. A connection
// that finds none cannot even be told that it is one too many.
func (c Config) connections() int {
	mail := 0
	for _, s := range c.Listen.services() {
		if s.name != "metrics" {
			mail += len(s.addrs)
		}
	}
	if c.Files == 0 || mail == 0 {
		return c.Limits.Connections
	}
	// A shard has a database and its log; the rest is for segments, listeners,
	// operators and the runtime.
	own := 4*(c.Cluster.Shards+1) + mail + 128
	const least = 8
	return min(c.Limits.Connections, max((c.Files-own)/mail, least))
}

func (l LimitsConfig) validate() error {
	for _, k := range []struct {
		name  string
		value int64
	}{
		{"message_size", l.MessageSize}, {"recipients", int64(l.Recipients)}, {"quota", l.Quota},
		{"connections", int64(l.Connections)}, {"per_address", int64(l.PerAddress)},
		{"sessions_per_user", int64(l.SessionsPerUser)}, {"disk_reserve", l.DiskReserve},
		{"checkpoint_every", int64(l.CheckpointEvery)}, {"compact_every", int64(l.CompactEvery)},
		{"scrub_every", int64(l.ScrubEvery)}, {"segment_size", l.SegmentSize}, {"log_keep", l.LogKeep},
		{"outbound_recipients", int64(l.OutboundRecipients)}, {"undo_send", int64(l.UndoSend)},
	} {
		if k.value < 0 {
			return covey.Errorf(covey.Invalid, "[limits] %s is negative", k.name)
		}
	}
	const least, most = 1 << 20, 1 << 30
	if l.SegmentSize < least || l.SegmentSize > most {
		return covey.Errorf(covey.Invalid, "[limits] segment_size is %d: want %d to %d", l.SegmentSize, least, most)
	}
	if l.Memory != 0 && l.Memory < minMemory {
		return covey.Errorf(covey.Invalid, "[limits] memory is %d bytes: want at least %d MiB, or 0 to detect the limit", l.Memory, minMemory>>20)
	}
	if l.ClearTextLogin != "loopback" && l.ClearTextLogin != "never" {
		return covey.Errorf(covey.Invalid, `[limits] clear_text_login is %q: want "loopback" or "never"`, l.ClearTextLogin)
	}
	if _, ok := strangerPolicies[l.LocalSenders]; !ok {
		return covey.Errorf(covey.Invalid, `[limits] local_senders is %q: want "mark", "refuse" or "take"`, l.LocalSenders)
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
		return covey.Errorf(covey.Invalid, "[listen] %s: %q: want host:port or unix:/path", service, addr)
	}
	if service == "lmtp" && port == 25 { // RFC 2033 section 5
		return covey.Errorf(covey.Invalid, "[listen] lmtp: %q: LMTP must not be on port 25", addr)
	}
	return nil
}

// mode returns the mode of Unix sockets, 0 if it is left to the umask.
func (l ListenConfig) mode() (os.FileMode, error) {
	if l.UnixMode == "" {
		return 0, nil
	}
	mode, err := strconv.ParseUint(l.UnixMode, 8, 32)
	if err != nil || mode == 0 || mode > 0o777 {
		return 0, covey.Errorf(covey.Invalid, "[listen] unix_mode is %q: want octal digits such as 0660", l.UnixMode)
	}
	return os.FileMode(mode), nil
}

// service is one key of [listen].
type service struct {
	name  string
	addrs []string
}

func (l ListenConfig) services() []service {
	return []service{
		{"smtp", l.SMTP}, {"submission", l.Submission}, {"submissions", l.Submissions}, {"lmtp", l.LMTP},
		{"socketmap", l.Socketmap}, {"auth", l.Auth},
		{"imap", l.IMAP}, {"imaps", l.IMAPS}, {"pop3", l.POP3}, {"pop3s", l.POP3S},
		{"http", l.HTTP}, {"https", l.HTTPS}, {"metrics", l.Metrics},
	}
}
