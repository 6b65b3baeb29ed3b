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

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey/node"
)

// dataVariable names the data folder in the environment.
const dataVariable = "COVEY_NODE_DATA"

// maxConfig bounds the configuration file in bytes.
const maxConfig = 1 << 20

// source says where a node's configuration comes from, weakest first: defaults,
// the file, the environment, the command line.
type source struct {
	file   string
	data   string
	offset int
	flags  map[string]string // of other keys, by "table.key", as the environment has them
	getenv func(string) (string, bool)
	usual  places // where to look if nothing above says which node is meant
}

// places are where a node is that was set up as the manual says. The zero value is
// nowhere.
type places struct {
	file, data string
	units      []string // files of the service, where packages put it or somebody by hand
}

func usualPlaces() places {
	p := places{file: "/etc/covey/covey.toml", data: "/var/lib/covey"}
	if isThere("/run/systemd/system") { // sd_booted(3): a container may have the file of the service alone
		for _, dir := range []string{"/etc", "/usr/lib", "/lib"} {
			p.units = append(p.units, dir+"/systemd/system/covey.service")
		}
	}
	return p
}

// find fills in the usual file, and returns the usual data folder if there is a node
// in it or the file is about one.
func (s *source) find() string {
	if _, said := s.getenv(dataVariable); said || s.data != "" {
		return ""
	}
	if s.file == "" && isThere(s.usual.file) {
		s.file = s.usual.file
	}
	if s.file != "" || isThere(s.usual.data) {
		return s.usual.data
	}
	return ""
}

// passesOver reports whether the usual file is there and is not read, though data is the usual folder.
func (s source) passesOver(data string) bool {
	s.find()
	return s.file == "" && isThere(s.usual.file) && data == s.usual.data
}

// start returns the command that starts the node of a data folder. One that is a service is
// started as that: by hand, files would come to belong to somebody else than its user.
func (s source) start(data string) string {
	if data == s.usual.data && slices.ContainsFunc(s.usual.units, isThere) {
		return "systemctl start covey"
	}
	last := howStarted(data)
	switch _, err := os.Stat(filepath.Join(data, "node.toml")); {
	case errors.Is(err, os.ErrNotExist):
		return s.command(data) + " (which makes a new node: there is none yet)"
	case sameFolder(last.Data, data):
		return last.Command
	case last.Data != "" && hasNode(last.Data):
		return s.command(data) + " (it is a copy of " + last.Data + ": never run both)"
	}
	return s.command(data)
}

// command returns the command that starts a node which has its configuration from s, and its
// data in a folder.
func (s source) command(data string) string {
	s.find()
	data = shellWord(data)
	if s.file == "" {
		return "covey serve --data " + data
	}
	file := shellWord(absolute(s.file))
	if _, said := s.getenv(dataVariable); said || s.data != "" {
		return "covey serve --config " + file + " --data " + data
	}
	return "covey serve --config " + file
}

// named says where the path of the data folder comes from.
func (s source) named() string {
	s.find()
	switch _, said := s.getenv(dataVariable); {
	case s.data != "":
		return "--data"
	case said && s.file != "":
		return dataVariable + " in the environment, which counts more than " + s.file
	case said:
		return dataVariable + " in the environment"
	case s.file != "":
		return s.file
	}
	return "where packages have it"
}

func isThere(path string) bool {
	_, err := os.Stat(path)
	return path != "" && err == nil
}

// load reads the configuration.
func (s source) load() (node.Config, error) {
	usual := s.find()
	over := fileConfig{}
	if s.file != "" {
		if err := over.read(s.file); err != nil {
			return node.Config{}, err
		}
	}
	if err := over.environ(s.getenv); err != nil {
		return node.Config{}, err
	}
	if err := over.apply(s.flags); err != nil {
		return node.Config{}, err
	}
	data := cmp.Or(s.data, over.Node.Data, usual)
	if data == "" {
		return node.Config{}, errors.New("no data folder: give --data DIR, or [node] data in --config FILE, or " + dataVariable + noneUsual(s.usual))
	}
	if strings.HasPrefix(data, "~") && !isThere(data) {
		return node.Config{}, fmt.Errorf("data folder %s: nobody puts your home in the place of ~ there: write --data ~/… with a blank, or the whole path", data)
	}
	data, err := filepath.Abs(data)
	if err != nil {
		return node.Config{}, fmt.Errorf("data folder: %w", err)
	}
	cfg := node.DefaultConfig(data, s.offset)
	merge(reflect.ValueOf(&cfg).Elem(), reflect.ValueOf(&over.Config).Elem(), over.set)
	cfg.Node.Data = data
	return cfg, nil
}

func noneUsual(p places) string {
	if p.data == "" {
		return ""
	}
	return fmt.Sprintf("; there is no %s and no %s", p.file, p.data)
}

// fileConfig is a configuration in which it is known which keys were given.
type fileConfig struct {
	node.Config
	set map[string]bool // "table.key"
}

// read reads a TOML file; a key that is not known is an error that shows its
// line.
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
	read := reflect.New(withUnits(reflect.TypeFor[node.Config]()))
	if err := toml.NewDecoder(bytes.NewReader(b)).DisallowUnknownFields().Decode(read.Interface()); err != nil {
		return fmt.Errorf("configuration %s: %s", name, explainTOML(b, err))
	}
	var given map[string]map[string]any
	if err := toml.Unmarshal(b, &given); err != nil {
		return fmt.Errorf("configuration %s: %w", name, err)
	}
	f.set = make(map[string]bool)
	for table, keys := range given {
		for key := range keys {
			f.set[strings.ToLower(table+"."+key)] = true // the decoder takes [Node] for [node]
		}
	}
	merge(reflect.ValueOf(&f.Config).Elem(), read.Elem(), f.set)
	return nil
}

// environ applies COVEY_TABLE_KEY variables; lists are separated by commas.
func (f *fileConfig) environ(getenv func(string) (string, bool)) error {
	if f.set == nil {
		f.set = make(map[string]bool)
	}
	return eachKey(reflect.ValueOf(&f.Config).Elem(), func(path string, v reflect.Value) error {
		name := variable(path)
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

// apply applies what the command line says of keys.
func (f *fileConfig) apply(flags map[string]string) error {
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
			return errors.New("want true or false")
		}
		v.SetBool(b)
	case reflect.Int:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return errors.New("want a whole number")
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

// merge copies the keys that were given from one configuration to another.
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
