package main

import (
	"bytes"
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey/node"
)

// dataVariable is the environment variable that sets the data directory.
const dataVariable = "COVEY_NODE_DATA"

// maxConfig is the size limit of the configuration file, in bytes.
const maxConfig = 1 << 20

// A configSource describes where a node's configuration comes from. In increasing order of
// precedence: the defaults, the file, the environment and the command line.
type configSource struct {
	file     string
	data     string
	offset   int
	flags    map[string]string // keys set by other flags, as "table.key"; values in environment syntax
	getenv   func(string) (string, bool)
	standard installPaths // used if nothing above selects a node
}

// installPaths are the paths of a standard installation. The zero value has no paths.
type installPaths struct {
	file, data string
	units      []string // possible locations of the systemd unit file
}

func standardPaths() installPaths {
	p := installPaths{file: "/etc/covey/covey.toml", data: "/var/lib/covey"}
	if exists("/run/systemd/system") { // see sd_booted(3); a container may have the unit file without systemd
		for _, dir := range []string{"/etc", "/usr/lib", "/lib"} {
			p.units = append(p.units, dir+"/systemd/system/covey.service")
		}
	}
	return p
}

// applyDefaults selects the standard configuration file if it exists and no node was specified. It
// returns the standard data directory if that exists or a configuration file is in use.
func (s *configSource) applyDefaults() string {
	if _, inEnv := s.getenv(dataVariable); inEnv || s.data != "" {
		return ""
	}
	if s.file == "" && exists(s.standard.file) {
		s.file = s.standard.file
	}
	if s.file != "" || exists(s.standard.data) {
		return s.standard.data
	}
	return ""
}

// ignoresStandardFile reports whether the standard configuration file exists but is not read, even
// though data is the standard data directory.
func (s configSource) ignoresStandardFile(data string) bool {
	s.applyDefaults()
	return s.file == "" && exists(s.standard.file) && data == s.standard.data
}

// startHint returns the command that starts the node in the data directory. A node installed as a
// service should be started through systemd; starting it by hand would create files with the wrong
// owner.
func (s configSource) startHint(data string) string {
	if data == s.standard.data && slices.ContainsFunc(s.standard.units, exists) {
		return "systemctl start covey"
	}
	last := lastStart(data)
	switch _, err := os.Stat(filepath.Join(data, "node.toml")); {
	case errors.Is(err, os.ErrNotExist):
		return s.serveCommand(data) + " (no node exists there yet, so this creates one)"
	case sameDir(last.Data, data):
		return last.Command
	case last.Data != "" && hasNode(last.Data):
		return s.serveCommand(data) + " (this directory is a copy of " + last.Data + ": never run both)"
	}
	return s.serveCommand(data)
}

// serveCommand returns the "covey serve" command line for this configuration and data directory.
func (s configSource) serveCommand(data string) string {
	s.applyDefaults()
	data = shellQuote(data)
	if s.file == "" {
		return "covey serve --data " + data
	}
	file := shellQuote(absolute(s.file))
	if _, inEnv := s.getenv(dataVariable); inEnv || s.data != "" {
		return "covey serve --config " + file + " --data " + data
	}
	return "covey serve --config " + file
}

// dataOrigin describes where the path of the data directory came from.
func (s configSource) dataOrigin() string {
	s.applyDefaults()
	switch _, inEnv := s.getenv(dataVariable); {
	case s.data != "":
		return "--data"
	case inEnv && s.file != "":
		return dataVariable + " in the environment, which overrides " + s.file
	case inEnv:
		return dataVariable + " in the environment"
	case s.file != "":
		return s.file
	}
	return "the built-in default"
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return path != "" && err == nil
}

var errNoDataDir = errors.New("no data directory")

// load reads the configuration.
func (s configSource) load() (node.Config, error) { return s.loadInto(new(fileConfig)) }

// loadInto is like load, and leaves the keys that were set explicitly in overrides.
func (s configSource) loadInto(overrides *fileConfig) (node.Config, error) {
	standardDir := s.applyDefaults()
	if s.file != "" {
		if err := overrides.read(s.file); err != nil {
			return node.Config{}, err
		}
	}
	if err := overrides.applyEnv(s.getenv); err != nil {
		return node.Config{}, err
	}
	if err := overrides.applyFlags(s.flags); err != nil {
		return node.Config{}, err
	}
	data := cmp.Or(s.data, overrides.Node.Data, standardDir)
	if data == "" {
		return node.Config{}, fmt.Errorf("%w: use --data DIR, set [node] data in --config FILE, or set %s%s; to set up a new server, run `covey init`", errNoDataDir, dataVariable, missingPathsNote(s.standard))
	}
	if strings.HasPrefix(data, "~") && !exists(data) {
		return node.Config{}, fmt.Errorf("data directory %s: ~ is not expanded here: write --data ~/… with a space, or use the full path", data)
	}
	data, err := filepath.Abs(data)
	if err != nil {
		return node.Config{}, fmt.Errorf("data directory: %w", err)
	}
	cfg := node.DefaultConfig(data, s.offset)
	merge(reflect.ValueOf(&cfg).Elem(), reflect.ValueOf(&overrides.Config).Elem(), overrides.set)
	cfg.Node.Data = data
	return cfg, nil
}

func missingPathsNote(p installPaths) string {
	if p.data == "" {
		return ""
	}
	return fmt.Sprintf("; neither %s nor %s exists", p.file, p.data)
}

// A fileConfig is a configuration that records which keys were set explicitly.
type fileConfig struct {
	node.Config
	set map[string]bool // "table.key"
}

// read reads a TOML file. An unknown key is an error, reported with its line number.
func (f *fileConfig) read(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("configuration: %w", err)
	}
	defer file.Close()
	b, err := io.ReadAll(io.LimitReader(file, maxConfig+1))
	if err != nil {
		return fmt.Errorf("configuration %s: %w", name, err)
	}
	if len(b) > maxConfig {
		return fmt.Errorf("configuration %s is larger than %d bytes", name, maxConfig)
	}
	if bytes.HasPrefix(b, []byte{0xff, 0xfe}) || bytes.HasPrefix(b, []byte{0xfe, 0xff}) {
		return fmt.Errorf("configuration %s is in UTF-16: save it as UTF-8", name)
	}
	b = bytes.TrimPrefix(b, []byte("\ufeff"))
	decoded := reflect.New(withUnits(reflect.TypeFor[node.Config]()))
	if err := toml.NewDecoder(bytes.NewReader(b)).DisallowUnknownFields().Decode(decoded.Interface()); err != nil {
		return fmt.Errorf("configuration %s: %s", name, explainTOML(b, err))
	}
	var given map[string]map[string]any
	if err := toml.Unmarshal(b, &given); err != nil {
		return fmt.Errorf("configuration %s: %w", name, err)
	}
	f.set = make(map[string]bool)
	for table, keys := range given {
		for key := range keys {
			f.set[strings.ToLower(table+"."+key)] = true // the decoder ignores case
		}
	}
	merge(reflect.ValueOf(&f.Config).Elem(), decoded.Elem(), f.set)
	return nil
}

// applyEnv applies the COVEY_TABLE_KEY environment variables. Lists are comma-separated.
func (f *fileConfig) applyEnv(getenv func(string) (string, bool)) error {
	if f.set == nil {
		f.set = make(map[string]bool)
	}
	return eachKey(reflect.ValueOf(&f.Config).Elem(), func(path string, v reflect.Value) error {
		name := envName(path)
		text, ok := getenv(name)
		if !ok {
			return nil
		}
		f.set[path] = true
		if err := setText(v, text); err != nil {
			return fmt.Errorf("%s=%q: %w", name, text, err)
		}
		return nil
	})
}

// applyFlags applies the keys set on the command line.
func (f *fileConfig) applyFlags(flags map[string]string) error {
	return eachKey(reflect.ValueOf(&f.Config).Elem(), func(path string, v reflect.Value) error {
		text, ok := flags[path]
		if !ok {
			return nil
		}
		f.set[path] = true
		if err := setText(v, text); err != nil {
			return fmt.Errorf("%s %q on the command line: %w", path, text, err)
		}
		return nil
	})
}

// eachKey calls fn for each key of each table of a node.Config.
func eachKey(cfg reflect.Value, fn func(path string, v reflect.Value) error) error {
	for i := range cfg.NumField() {
		table := cfg.Type().Field(i).Tag.Get("toml")
		if table == "-" || table == "" {
			continue
		}
		for k := range cfg.Field(i).NumField() {
			key := cfg.Field(i).Type().Field(k).Tag.Get("toml")
			if err := fn(table+"."+key, cfg.Field(i).Field(k)); err != nil {
				return err
			}
		}
	}
	return nil
}

func setText(v reflect.Value, text string) error {
	if u, ok := v.Addr().Interface().(encoding.TextUnmarshaler); ok {
		return u.UnmarshalText([]byte(text))
	}
	switch v.Kind() {
	case reflect.Int64:
		var n size
		if err := n.UnmarshalText([]byte(text)); err != nil {
			return err
		}
		v.SetInt(int64(n))
	case reflect.String:
		v.SetString(text)
	case reflect.Bool:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return errors.New("expected true or false")
		}
		v.SetBool(b)
	case reflect.Int:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return errors.New("expected an integer")
		}
		v.SetInt(n)
	case reflect.Slice:
		list := []string{}
		for s := range strings.SplitSeq(text, ",") {
			if s = strings.TrimSpace(s); s != "" {
				list = append(list, s)
			}
		}
		v.Set(reflect.ValueOf(list))
	default:
		panic("configuration key of kind " + v.Kind().String())
	}
	return nil
}

// merge copies the explicitly set keys from one configuration to another.
func merge(to, from reflect.Value, given map[string]bool) {
	values := make(map[string]reflect.Value)
	_ = eachKey(from, func(path string, v reflect.Value) error { values[path] = v; return nil })
	_ = eachKey(to, func(path string, v reflect.Value) error {
		if !given[path] {
			return nil
		}
		switch from := values[path].Interface().(type) {
		case size:
			v.SetInt(int64(from))
		case period:
			v.Set(reflect.ValueOf(from.Duration))
		default:
			v.Set(values[path])
		}
		return nil
	})
}

// explainTOML describes an error in a configuration file, with its line number.
func explainTOML(file []byte, err error) string {
	if strict, ok := errors.AsType[*toml.StrictMissingError](err); ok && len(strict.Errors) > 0 {
		e := strict.Errors[0]
		row, _ := e.Position()
		return fmt.Sprintf("line %d: unknown key %q", row, strings.Join(e.Key(), "."))
	}
	var dec *toml.DecodeError
	if !errors.As(err, &dec) {
		return err.Error()
	}
	row, col := dec.Position()
	where := fmt.Sprintf("line %d, column %d: ", row, col)
	if toml.Unmarshal(file, new(map[string]any)) != nil {
		if isUnquoted(file, row) {
			return where + `a string must be in straight double quotes, as in "mail.example.org"`
		}
		return where + dec.Error()
	}
	// The syntax is valid, but a value has the wrong type. The library's message would name Go
	// types.
	key := dec.Key()
	if len(key) == 1 {
		return where + fmt.Sprintf("%s is a table: write [%s] on its own line, with its keys below it", key[0], key[0])
	}
	problem := ""
	_ = eachKey(reflect.ValueOf(new(node.Config)).Elem(), func(path string, v reflect.Value) error {
		if len(key) > 1 && path == key[0]+"."+key[1] {
			problem = fmt.Sprintf("[%s] %s: expected %s", key[0], key[1], valueSyntax(v))
		}
		return nil
	})
	if problem == "" {
		return where + dec.Error()
	}
	return where + problem
}

// valueSyntax describes the values that a key accepts.
func valueSyntax(v reflect.Value) string {
	if _, ok := v.Interface().(node.Duration); ok {
		return `a non-negative duration, such as "90s" or "10m"`
	}
	switch v.Kind() {
	case reflect.Slice:
		return `a list of strings, such as ["…", "…"]`
	case reflect.String:
		return `a string in double quotes`
	case reflect.Bool:
		return "true or false"
	case reflect.Int64:
		return `a size such as "512MiB", or a number of bytes`
	}
	return "an integer"
}

// isUnquoted reports whether the value on a line looks like a string without quotes: it starts like
// a name, path or address, or with a word processor's curly quotes.
func isUnquoted(file []byte, row int) bool {
	lines := bytes.Split(file, []byte("\n"))
	if row > len(lines) {
		return false
	}
	_, value, _ := bytes.Cut(lines[row-1], []byte("="))
	r, _ := utf8.DecodeRune(bytes.TrimSpace(value))
	return r != utf8.RuneError && (unicode.IsLetter(r) || r > unicode.MaxASCII || strings.ContainsRune("/:~*<", r))
}
