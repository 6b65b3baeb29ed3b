package lda

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey/internal/hostport"
)

// defaultPaths holds the configuration file and data directory of a standard installation.
type defaultPaths struct{ file, data string }

// packaged returns the paths that the distribution packages use.
func packaged() defaultPaths { return defaultPaths{"/etc/covey/covey.toml", "/var/lib/covey"} }

// Listeners in the packaged configuration, and the default LMTP listener.
const (
	packagedLMTP      = "unix:/run/covey/lmtp.sock"
	packagedSocketmap = "unix:/run/covey/socketmap.sock"
	loopbackLMTP      = "127.0.0.1:24"
)

// maxConfig limits the size of the configuration file, in bytes.
const maxConfig = 1 << 20

// A localNode lists the local node's LMTP and socketmap addresses, in the order in which to try
// them.
type localNode struct {
	lmtp, socketmap []endpoint
	guessed         bool // no configuration was found, so lmtp holds the defaults
}

// An endpoint is a network and address for net.Dial.
type endpoint struct{ network, addr string }

func (e endpoint) String() string {
	if e.network == "unix" {
		return "unix:" + e.addr
	}
	return e.addr
}

// settings is the part of a node's configuration that the agent uses.
type settings struct {
	Node struct {
		Data string `toml:"data"`
	} `toml:"node"`
	Listen struct {
		LMTP      *[]string `toml:"lmtp"`
		Socketmap *[]string `toml:"socketmap"`
	} `toml:"listen"`
}

// find locates the node that the options and environment refer to, in the same way as the covey
// commands do.
func find(o options, getenv func(string) (string, bool), defaults defaultPaths) (localNode, error) {
	var s settings
	data, dataSet := getenv("COVEY_NODE_DATA")
	file, fallback := o.config, ""
	if !dataSet && o.data == "" {
		if file == "" && exists(defaults.file) {
			file = defaults.file
		}
		fallback = defaults.data
	}
	if file != "" {
		switch err := s.read(file); {
		case o.config == "" && errors.Is(err, fs.ErrPermission):
			// The MTA's user cannot read the file. Assume the packaged configuration.
			s.Listen.LMTP, s.Listen.Socketmap = &[]string{packagedLMTP, loopbackLMTP}, &[]string{packagedSocketmap}
		case err != nil:
			return localNode{}, err
		}
	}
	overrideList(getenv, "COVEY_LISTEN_LMTP", &s.Listen.LMTP)
	overrideList(getenv, "COVEY_LISTEN_SOCKETMAP", &s.Listen.Socketmap)
	guessed := s.Listen.LMTP == nil && file == ""
	if s.Listen.LMTP == nil {
		dir, err := filepath.Abs(cmp.Or(o.data, data, s.Node.Data, fallback))
		if err != nil {
			return localNode{}, fmt.Errorf("data directory: %w", err)
		}
		s.Listen.LMTP = &[]string{loopbackLMTP, "unix:" + dir + "/lmtp.sock"}
	}
	d := localNode{guessed: guessed}
	var err error
	if d.lmtp, err = endpoints("lmtp", *s.Listen.LMTP); err != nil {
		return d, err
	}
	if len(d.lmtp) == 0 {
		return d, errors.New("no LMTP listener: [listen] lmtp is empty")
	}
	if s.Listen.Socketmap != nil {
		d.socketmap, err = endpoints("socketmap", *s.Listen.Socketmap)
	}
	return d, err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return path != "" && err == nil
}

// read reads a configuration file, ignoring the keys that the agent does not use.
func (s *settings) read(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("configuration: %w", err)
	}
	defer file.Close()
	b, err := io.ReadAll(io.LimitReader(file, maxConfig))
	if err != nil {
		return fmt.Errorf("configuration %s: %w", name, err)
	}
	if err := toml.Unmarshal([]byte(strings.TrimPrefix(string(b), "\ufeff")), s); err != nil {
		return fmt.Errorf("configuration %s: %w", name, err)
	}
	return nil
}

// overrideList replaces a list with the value of an environment variable, if it is set.
func overrideList(getenv func(string) (string, bool), name string, list **[]string) {
	text, ok := getenv(name)
	if !ok {
		return
	}
	*list = &[]string{}
	for s := range strings.SplitSeq(text, ",") {
		if s = strings.TrimSpace(s); s != "" {
			**list = append(**list, s)
		}
	}
}

// endpoints converts listen addresses to dial addresses. Unix sockets come first, because they have
// no per-address limit and leave no ports in TIME-WAIT.
func endpoints(key string, listen []string) (list []endpoint, _ error) {
	var tcp []endpoint
	for _, l := range listen {
		if path, ok := strings.CutPrefix(l, "unix:"); ok {
			list = append(list, endpoint{"unix", path})
			continue
		}
		host, _, ok := hostport.Split(l)
		if !ok {
			return nil, fmt.Errorf("[listen] %s has %q, which is neither host:port nor unix:/path", key, l)
		}
		_, port, _ := net.SplitHostPort(l)
		switch host {
		case "", "0.0.0.0":
			host = "127.0.0.1"
		case "::":
			host = "::1"
		}
		tcp = append(tcp, endpoint{"tcp", net.JoinHostPort(host, port)})
	}
	return append(list, tcp...), nil
}
