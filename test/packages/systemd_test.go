package packages

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

var (
	withSystemd = flag.Bool("systemd", false, "run TestSystemd")
	mirror      = flag.String("systemd.mirror", "http://deb.debian.org/debian", "Debian mirror for debootstrap")
	image       = flag.String("systemd.image", "", "use this Docker image instead of running debootstrap")
	oldDeb      = flag.String("systemd.old", "", "use this .deb instead of building "+oldRelease)
)

// oldRelease is the last release in which the configuration is a dpkg conffile.
const oldRelease = "ea13223a"

// bootScript gives systemd the container's own cgroups, version 1 or 2, which Docker mounts read-only.
const bootScript = `for dir in /sys/fs/cgroup /sys/fs/cgroup/systemd; do
	if [ -d $dir ]; then mount -o remount,bind,rw $dir; fi
done
exec /sbin/init`

// TestSystemd runs systemd.sh in a Debian container that has no network and no terminal.
func TestSystemd(t *testing.T) {
	if !*withSystemd {
		t.Skip("run it with: make systemd")
	}
	name := fmt.Sprintf("covey-systemd-%d", os.Getpid())
	files := map[string]string{"old.deb": releasedDeb(t), "new.deb": buildDeb(t, "../.."), "systemd.sh": "systemd.sh"}
	// The unit's sandbox needs to mount file systems.
	command(t, "docker", "create", "--name", name, "--network", "none", "--cgroupns", "private",
		"--cap-add", "SYS_ADMIN", "--security-opt", "apparmor=unconfined",
		"--tmpfs", "/run", "--env", "container=docker", debianImage(t, name), "sh", "-c", bootScript)
	removeLater(t, "container", name)
	for to, from := range files {
		command(t, "docker", "cp", from, name+":/srv/"+to)
	}
	command(t, "docker", "start", name)
	t.Log(command(t, "docker", "exec", name, "timeout", "15m", "bash", "/srv/systemd.sh"))
}

func debianImage(t *testing.T, name string) string {
	if *image != "" {
		return *image
	}
	root := filepath.Join(t.TempDir(), "root")
	command(t, "unshare", "--mount", "debootstrap", "--variant=minbase",
		"--include=systemd,systemd-sysv,dbus,curl,openssl,ca-certificates", "bookworm", root, *mirror)
	command(t, "tar", "-C", root, "-cf", root+".tar", ".")
	command(t, "docker", "import", root+".tar", name)
	removeLater(t, "image", name)
	return name
}

func removeLater(t *testing.T, kind, name string) {
	t.Cleanup(func() {
		if out, err := exec.Command("docker", kind, "rm", "--force", name).CombinedOutput(); err != nil {
			t.Errorf("remove %s %s: %v\n%s", kind, name, err, out)
		}
	})
}

func releasedDeb(t *testing.T) string {
	if *oldDeb != "" {
		return *oldDeb
	}
	source := t.TempDir()
	archive := filepath.Join(t.TempDir(), "source.tar")
	command(t, "git", "-C", "../..", "archive", "-o", archive, oldRelease)
	command(t, "tar", "-C", source, "-xf", archive)
	return buildDeb(t, source, "VERSION="+oldRelease)
}

// buildDeb builds the packages of a source tree, with that tree's own scripts.
func buildDeb(t *testing.T, source string, variables ...string) string {
	dist := t.TempDir()
	command(t, "make", append([]string{"-C", source, "packages", "ARCHES=" + runtime.GOARCH, "DIST=" + dist}, variables...)...)
	files, err := filepath.Glob(filepath.Join(dist, "covey_*.deb"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got %q, %v; want one package", files, err)
	}
	return files[0]
}
