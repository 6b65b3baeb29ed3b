package drop

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/covey-mail/covey/internal/durable"
)

const (
	// DefaultDir is the drop directory of a standard installation.
	DefaultDir = "/var/spool/covey"
	// DirVariable is the environment variable of the key [node] drop, which selects another directory.
	DirVariable = "COVEY_NODE_DROP"

	// SettingsName is the name of the file that Publish writes.
	SettingsName = "settings"
	// MessageSuffix ends the name of a complete message.
	MessageSuffix = ".msg"
	// TempSuffix ends the name of an incomplete file. Cron keeps one open for as long as a job
	// runs, so it may be removed only if flock(2) shows that its writer has gone.
	TempSuffix = ".tmp"

	dirMode          = fs.ModeDir | fs.ModeSetgid | fs.ModeSticky | 0o733
	maxSettingsBytes = 4096
)

// ErrDisabled means that no node has enabled host mail in the directory.
var ErrDisabled = errors.New("host mail is not enabled")

// Settings are what the command needs to know about the node. Every user can read them.
type Settings struct {
	Address  string `json:"address"`   // of the host's account; "": host mail is disabled
	MaxBytes int64  `json:"max_bytes"` // size limit of a message
}

// Prepare creates the directory for the calling user, or corrects its permissions. It changes
// nothing that is already right: the systemd unit creates the directory, and does not let the node
// set a setgid bit.
func Prepare(dir string) error {
	if err := prepare(dir); err != nil {
		return fmt.Errorf("prepare the drop directory: %w; %s", err, prepareAdvice(dir, err))
	}
	return nil
}

func prepareAdvice(dir string, cause error) string {
	if errors.Is(cause, syscall.EROFS) {
		return "under systemd, create it and add it to ReadWritePaths; in a container, set " + DirVariable + " to a directory on a volume"
	}
	return fmt.Sprintf("as root, run: install -d -o %d -g %d -m 3733 %s", os.Geteuid(), os.Getegid(), dir)
}

func prepare(dir string) error {
	if err := durable.OS().MkdirAll(dir, 0o755); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if owner(info) != os.Geteuid() {
		return fmt.Errorf("%s belongs to another user", dir)
	}
	if int(info.Sys().(*syscall.Stat_t).Gid) != os.Getegid() {
		if err := os.Chown(dir, -1, os.Getegid()); err != nil {
			return err
		}
	}
	if info.Mode() == dirMode {
		return nil
	}
	return os.Chmod(dir, dirMode)
}

func owner(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// Publish stores the settings in a prepared directory, unless they are already there. The node
// calls it when it starts and when they change. They stay in effect while the node is down.
func Publish(dir string, s Settings) error {
	if old, err := readSettings(dir); err == nil && old == s {
		return nil
	}
	// A user may have taken the name for a directory, which a file cannot replace.
	path := filepath.Join(dir, SettingsName)
	if info, err := os.Lstat(path); err == nil && info.IsDir() {
		if err := os.Rename(path, filepath.Join(dir, newID()+TempSuffix)); err != nil {
			return err
		}
	}
	return writeFile(path, 0o644, func(w io.Writer) error { return json.NewEncoder(w).Encode(s) })
}

// ReadSettings returns the published settings, or ErrDisabled.
func ReadSettings(dir string) (Settings, error) {
	s, err := readSettings(dir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && s.Address == "" {
		return Settings{}, ErrDisabled
	}
	return s, err
}

func readSettings(dir string) (Settings, error) {
	dirInfo, err := os.Stat(dir)
	if err != nil {
		return Settings{}, err
	}
	path := filepath.Join(dir, SettingsName)
	info, err := os.Lstat(path)
	if err != nil {
		return Settings{}, err
	}
	// If the file is the node's, the sticky bit keeps users from replacing it after this check.
	if !info.Mode().IsRegular() || owner(info) != owner(dirInfo) {
		return Settings{}, ErrDisabled
	}
	data, err := durable.ReadFile(durable.OS(), path, maxSettingsBytes)
	if err != nil {
		return Settings{}, err
	}
	var s Settings
	if err := json.Unmarshal(data, &s); err != nil {
		return Settings{}, fmt.Errorf("read %s: %w", path, err)
	}
	return s, nil
}
