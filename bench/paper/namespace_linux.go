package paper

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// isolate configures cmd to run in new network, mount, PID, UTS and IPC namespaces, and to be
// killed when this process exits.
func isolate(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
		Pdeathsig:  syscall.SIGKILL,
		Setpgid:    true, // only covey bench paper receives Ctrl-C; it then stops the others
	}
}

// privateMounts makes subsequent mounts visible only to this process and its children, and mounts a
// new /proc.
func privateMounts() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	return nil
}

// mountPaths bind-mounts the data, programs and packages at short paths that every user can access.
// The new mounts hide the host's /run.
func mountPaths(l labSetup) error {
	unix.Umask(0o022) // the servers run as other users
	run := filepath.Join(l.Data, "run")
	if err := os.Mkdir(run, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", run, "tmpfs", 0, "mode=755"); err != nil {
		return fmt.Errorf("mount tmpfs: %w", err)
	}
	base := filepath.Join(run, filepath.Base(runDir))
	if err := os.Mkdir(base, 0o755); err != nil {
		return err
	}
	for _, d := range []struct{ from, to string }{{l.Data, dataPath}, {l.Cache, packagesPath}, {l.Binary, binaryPath}, {l.Agent, agentPath}} {
		if d.from == "" {
			continue
		}
		to := filepath.Join(base, filepath.Base(d.to))
		st, err := os.Stat(d.from)
		switch {
		case err != nil:
		case st.IsDir():
			err = errors.Join(os.Mkdir(to, 0o755), os.Chmod(d.from, 0o755))
		default:
			err = os.WriteFile(to, nil, 0o755)
		}
		if err != nil {
			return err
		}
		if err := unix.Mount(d.from, to, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount %s: %w", d.from, err)
		}
	}
	if err := unix.Mount(run, "/run", "", unix.MS_MOVE, ""); err != nil {
		return fmt.Errorf("mount /run: %w", err)
	}
	return nil
}

// overrideFile bind-mounts a file containing text over name, for this process and its children. The
// file is created in dir.
func overrideFile(name, text, dir string) error {
	real, err := filepath.EvalSymlinks(name)
	if errors.Is(err, os.ErrNotExist) { // a symlink into the hidden /run
		if real, err = os.Readlink(name); err == nil {
			if !filepath.IsAbs(real) {
				real = filepath.Join(filepath.Dir(name), real)
			}
			err = errors.Join(os.MkdirAll(filepath.Dir(real), 0o755), os.WriteFile(real, nil, 0o644))
		}
	}
	if err != nil {
		return err
	}
	own := filepath.Join(dir, filepath.Base(name))
	if err := os.WriteFile(own, []byte(text), 0o644); err != nil {
		return err
	}
	if err := unix.Mount(own, real, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return nil
}

func setHostname(name string) error { return unix.Sethostname([]byte(name)) }

// runInit is PID 1 of a node. It waits for startSignal and starts the node process, which reads the
// rest of the input and does all the work. It then reaps orphans (sendmail leaves one per message).
// Reaping in the node process would consume the exit status of that process's children.
func runInit(in io.Reader) error {
	if _, err := io.ReadFull(in, make([]byte, len(startSignal))); err != nil {
		return fmt.Errorf("wait for the control group: %w", err)
	}
	node, err := os.StartProcess("/proc/self/exe", []string{"covey", "bench", PartCommand, "node"}, &os.ProcAttr{
		Env: os.Environ(), Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
	})
	if err != nil {
		return err
	}
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return err
		case pid == node.Pid:
			return fmt.Errorf("the node exited (%v)", status)
		}
	}
}
