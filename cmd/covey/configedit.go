package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey/internal/durable"
)

// packagedConfig is the packages' reference copy of the configuration file that they install.
const packagedConfig = "/usr/share/covey/covey.toml"

const newConfigHeading = `# Configuration of one Covey node, written by covey init. Keys that are not listed
# have their default values; see docs/reference/configuration.md.
`

// A setting is a key of the configuration file, with its value in TOML syntax.
type setting struct{ table, key, value string }

func (s setting) line() string { return s.key + " = " + s.value }

// A configEditor changes keys in a configuration file, and keeps its comments and layout.
type configEditor struct {
	path      string
	exists    bool
	old, text string
	changes   []string // for display
}

func openConfigEditor(path string) (*configEditor, error) {
	b, err := durable.ReadFile(durable.OS(), path, maxConfig)
	if errors.Is(err, fs.ErrNotExist) {
		return &configEditor{path: path, text: newConfigHeading}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	return &configEditor{path: path, exists: true, old: string(b), text: strings.TrimPrefix(string(b), "\ufeff")}, nil
}

// isPackaged reports whether the file still has the settings that a package installed. An upgrade
// keeps the file, so its comments may be those of an older version.
func (f *configEditor) isPackaged() bool {
	b, err := durable.ReadFile(durable.OS(), packagedConfig, maxConfig)
	return err == nil && sameSettings(string(b), f.old)
}

// A document is a parsed configuration file: values by table and key.
type document map[string]map[string]any

func sameSettings(a, b string) bool {
	var docA, docB document
	err := errors.Join(toml.Unmarshal([]byte(a), &docA), toml.Unmarshal([]byte(b), &docB))
	return err == nil && reflect.DeepEqual(docA, docB)
}

// set applies settings. Editing by line cannot handle every TOML layout, so each result is parsed
// and compared with what it should mean.
func (f *configEditor) set(list []setting) error {
	for _, s := range list {
		want, got, one := document{}, document{}, document{}
		if err := errors.Join(toml.Unmarshal([]byte(f.text), &want), toml.Unmarshal([]byte(s.table+"."+s.line()), &one)); err != nil {
			return fmt.Errorf("configuration %s: [%s] %s: %w", f.path, s.table, s.key, err)
		}
		if reflect.DeepEqual(want[s.table][s.key], one[s.table][s.key]) {
			continue
		}
		if want[s.table] == nil {
			want[s.table] = make(map[string]any)
		}
		want[s.table][s.key] = one[s.table][s.key]
		text := withSetting(f.text, s)
		if err := toml.Unmarshal([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			return fmt.Errorf("cannot edit %s automatically: set %s under [%s] yourself, and run this command again", f.path, s.line(), s.table)
		}
		f.text, f.changes = text, append(f.changes, "["+s.table+"] "+s.line())
	}
	return nil
}

var (
	tableLine = regexp.MustCompile(`^\s*\[\s*(\w+)\s*\]\s*(#.*)?\s*$`)
	keyLine   = regexp.MustCompile(`^\s*(\w+)\s*=.*?(\s+#[^"']*)?$`)
)

// withSetting replaces the line that sets a key, or adds one after the last key of its table.
func withSetting(text string, s setting) string {
	lines := strings.Split(text, "\n")
	table, insertAt := "", -1
	for i, line := range lines {
		if m := tableLine.FindStringSubmatch(line); m != nil {
			if table = m[1]; table == s.table {
				insertAt = i + 1
			}
		} else if m := keyLine.FindStringSubmatch(line); m != nil && table == s.table {
			if m[1] == s.key {
				lines[i] = s.line() + m[2]
				return strings.Join(lines, "\n")
			}
			if strings.Count(line, "[") == strings.Count(line, "]") { // not the start of a long list
				insertAt = i + 1
			}
		}
	}
	if insertAt < 0 {
		return strings.TrimRight(text, "\n") + "\n\n[" + s.table + "]\n" + s.line() + "\n"
	}
	return strings.Join(slices.Insert(lines, insertAt, s.line()), "\n")
}

// save writes the file if it has changed, and returns the path of a copy of the previous version.
func (f *configEditor) save() (backup string, err error) {
	if len(f.changes) == 0 {
		return "", nil
	}
	if !f.exists {
		dir := filepath.Dir(f.path)
		_, statErr := os.Stat(dir)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return "", err
		}
		// The service's user must be able to read the file whatever root's umask is.
		if statErr != nil {
			if err := os.Chmod(dir, 0o755); err != nil {
				return "", err
			}
		}
		return "", writeConfig(f.path, f.text, nil)
	}
	path, err := filepath.EvalSymlinks(f.path)
	if err != nil {
		return "", err
	}
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	backup = path + ".old"
	for n := 2; exists(backup); n++ {
		backup = fmt.Sprintf("%s.old.%d", path, n)
	}
	if err := writeConfig(backup, f.old, info); err != nil {
		return "", err
	}
	return backup, writeConfig(path, f.text, info)
}

// writeConfig writes a file with the mode and owner of like, or readable by all if like is nil.
func writeConfig(path, text string, like os.FileInfo) error {
	if err := durable.WriteFile(durable.OS(), path, []byte(text), 0o600); err != nil {
		return err
	}
	if like == nil {
		return os.Chmod(path, 0o644)
	}
	if uid, gid := ownerOf(like); os.Geteuid() == 0 {
		if err := os.Chown(path, uid, gid); err != nil {
			return err
		}
	}
	return os.Chmod(path, like.Mode().Perm())
}

func tomlString(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r < ' ' || r == 0x7f || r == '"' || r == '\\' {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return `"` + b.String() + `"`
}

func tomlList(values []string) string {
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = tomlString(v)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
