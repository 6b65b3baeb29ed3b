package drop

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const golden = "covey-drop 1\n" +
	`{"sender":"a@x","recipients":[{"address":"root","notify":6,"original":"rfc822;r@x"}],"return":"HDRS","envelope_id":"id"}` +
	"\ntext\r\n"

func TestGoldenFileWithAnyUmask(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "drop")
	defer syscall.Umask(syscall.Umask(0o777))
	if err := errors.Join(Prepare(dir), Publish(dir, Settings{})); err != nil {
		t.Fatal(err)
	}
	want := Envelope{"a@x", []Recipient{{"root", NotifySuccess | NotifyFailure, "rfc822;r@x"}}, "HDRS", "id"}
	if _, err := Write(dir, want, strings.NewReader("text\r\n"), 5); !errors.Is(err, ErrTooLarge) {
		t.Errorf("one byte over the limit: got %v", err)
	}
	id, err := Write(dir, want, strings.NewReader("text\r\n"), 6)
	if err != nil {
		t.Fatal(err)
	}
	for name, mode := range map[string]string{".": "dgtrwx-wx-wx", SettingsName: "-rw-r--r--", id + MessageSuffix: "-rw-r-----"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().String() != mode {
			t.Errorf("%s: got %v, %v; want mode %s", name, info, err, mode)
		}
	}
	if files, _ := os.ReadDir(dir); len(files) != 2 {
		t.Errorf("got %v, want the settings and one message", files)
	}
	if data, _ := os.ReadFile(filepath.Join(dir, id+MessageSuffix)); string(data) != golden {
		t.Errorf("got %q, want %q", data, golden)
	}
	got, offset, err := Parse(strings.NewReader(golden))
	if err != nil || !cmp.Equal(got, want) || golden[offset:] != "text\r\n" {
		t.Errorf("Parse: got %+v, %d, %v", got, offset, err)
	}
}

func TestParseRejects(t *testing.T) {
	for _, c := range []struct {
		old, new string
		want     error
	}{
		{"drop 1", "drop 2", ErrVersion},
		{"covey", "other", ErrInvalid},
		{"\ntext\r\n", "", ErrInvalid},
		{"root", `a\nb`, ErrInvalid},
		{"a@x", `a\rb`, ErrInvalid},
		{":6", ":3", ErrInvalid},
		{"HDRS", "ALL", ErrInvalid},
		{"[", "[" + strings.Repeat(" ", MaxEnvelopeBytes), ErrInvalid},
		{"[", "[" + strings.Repeat(`{"address":"a"},`, MaxRecipients), ErrInvalid},
	} {
		if _, _, err := Parse(strings.NewReader(strings.Replace(golden, c.old, c.new, 1))); !errors.Is(err, c.want) {
			t.Errorf("%.30q in place of %q: got %v, want %v", c.new, c.old, err, c.want)
		}
	}
}

func TestOnlyTheNodesSettingsCount(t *testing.T) {
	want := Settings{Address: "host@example.org", MaxBytes: 1}
	for name, plant := range map[string]func(string) error{
		"directory": func(path string) error { return os.MkdirAll(filepath.Join(path, "x"), 0o700) },
		"FIFO":      func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"another owner": func(path string) error {
			return errors.Join(Publish(filepath.Dir(path), want), os.Chown(path, os.Getuid()+1, -1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := plant(filepath.Join(dir, SettingsName)); err != nil {
				t.Skip(err)
			}
			if _, err := ReadSettings(dir); !errors.Is(err, ErrDisabled) {
				t.Errorf("got %v, want %v", err, ErrDisabled)
			}
			if err := Publish(dir, want); err != nil {
				t.Fatal(err)
			}
			if got, err := ReadSettings(dir); got != want {
				t.Errorf("got %v, %v; want %v", got, err, want)
			}
		})
	}
}

func FuzzParse(f *testing.F) {
	f.Add(golden)
	f.Fuzz(func(t *testing.T, file string) {
		e, offset, err := Parse(strings.NewReader(file))
		if err == nil && (e.Validate() != nil || file[offset-1] != '\n') {
			t.Errorf("accepted %+v with offset %d", e, offset)
		}
	})
}

// The container image has a read-only root, and no install command.
func TestAdviceFitsTheCause(t *testing.T) {
	t.Parallel()
	for cause, readOnly := range map[error]bool{syscall.EROFS: true, syscall.EACCES: false} {
		advice := prepareAdvice(DefaultDir, &os.PathError{Op: "mkdir", Err: cause})
		if strings.Contains(advice, "install -d") == readOnly || strings.Contains(advice, DirVariable) != readOnly {
			t.Errorf("%v: %s", cause, advice)
		}
	}
}
