// Package packages builds the packages and installs one, on a copy of this machine's
// files. It is run by `make scenarios`; without COVEY_SCENARIOS in the environment the
// tests that build skip.
package packages

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// command runs a program, which must succeed, and returns what it printed.
func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func TestPackages(t *testing.T) {
	if os.Getenv("COVEY_SCENARIOS") == "" {
		t.Skip("run it with: make scenarios")
	}
	dist := t.TempDir()
	command(t, "make", "-C", "../..", "packages", "ARCHES="+runtime.GOARCH, "DIST="+dist)
	built := func(pattern string) string {
		t.Helper()
		files, err := filepath.Glob(filepath.Join(dist, pattern))
		if err != nil || len(files) != 1 {
			t.Fatalf("%s: got %q, %v; want one file", pattern, files, err)
		}
		return files[0]
	}
	t.Run("tar.gz", func(t *testing.T) {
		holds(t, command(t, "tar", "-tzf", built("*.tar.gz")), "/covey\n", "/covey-deliver\n", "/covey.8\n", "/covey.toml\n", "/covey.service\n", "/completion.fish\n", "/docs/guides/recovery.md\n")
	})
	unpacked := t.TempDir()
	command(t, "tar", "-xzf", built("*.tar.gz"), "-C", unpacked, "--strip-components=1")
	t.Run("image size", func(t *testing.T) { checkImageSize(t, unpacked) })
	t.Run("notices", func(t *testing.T) { checkNotices(t, unpacked) })
	t.Run("rpm", func(t *testing.T) {
		if _, err := exec.LookPath("rpm"); err != nil {
			t.Skip("rpm is not installed")
		}
		holds(t, command(t, "rpm", "-qpl", built("covey-[0-9]*.rpm")), "/usr/bin/covey\n", "/usr/bin/covey-deliver\n", "/usr/lib/systemd/system/covey.service\n", "/usr/share/zsh/site-functions/_covey\n", "/THIRD-PARTY-NOTICES\n", "/usr/share/doc/covey/docs/guides/recovery.md\n")
		flags := command(t, "rpm", "-qp", "--queryformat", `[%{FILENAMES} %{FILEFLAGS:fflags}\n]`, built("covey-[0-9]*.rpm"))
		holds(t, flags, "/etc/covey/covey.toml cn\n") // config|noreplace
		links := built("covey-sendmail-*.rpm")
		holds(t, command(t, "rpm", "-qpl", links), "/usr/sbin/sendmail\n", "/usr/bin/mailq\n", "/usr/bin/newaliases\n")
		holds(t, command(t, "rpm", "-qp", "--provides", links), "MTA\n")
		holds(t, command(t, "rpm", "-qp", "--conflicts", links), "MTA\n")
	})
	t.Run("deb", func(t *testing.T) {
		if _, err := exec.LookPath("dpkg"); err != nil || os.Getuid() != 0 {
			t.Skip("needs dpkg, and root for namespaces")
		}
		script, err := filepath.Abs("install.sh")
		if err != nil {
			t.Fatal(err)
		}
		t.Log(command(t, "unshare", "--mount", "--pid", "--net", "--fork", "--kill-child", "bash", script, t.TempDir(), built("covey_*.deb"), built("covey-sendmail_*.deb")))
	})
}

// checkNotices compares the notices with the linker's list of modules, which their generator does not use.
func checkNotices(t *testing.T, dir string) {
	notices, err := os.ReadFile(filepath.Join(dir, "THIRD-PARTY-NOTICES"))
	if err != nil {
		t.Fatal(err)
	}
	for _, program := range []string{"covey", "covey-deliver"} {
		info, err := buildinfo.ReadFile(filepath.Join(dir, program))
		if err != nil {
			t.Fatal(err)
		}
		for _, module := range info.Deps {
			if !strings.Contains(string(notices), "\n"+module.Path+"@"+module.Version+"\n") {
				t.Errorf("%s links %s, which the notices do not list", program, module.Path)
			}
		}
	}
}

func holds(t *testing.T, list string, names ...string) {
	t.Helper()
	for _, name := range names {
		if !strings.Contains(list, name) {
			t.Errorf("%s is not in\n%s", strings.TrimSpace(name), list)
		}
	}
}
