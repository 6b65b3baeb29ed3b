package pods

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/test/process"
)

var (
	nightly        = flag.Bool("pods.nightly", false, "keep DNS answers stale for 30 s, as Kubernetes does, and watch each state for longer")
	logDir         = flag.String("pods.logs", "", "keep the logs of the pods in this `directory`")
	currentBinary  = flag.String("pods.binary", "", "test this `binary` instead of building one")
	releasedBinary = flag.String("pods.released", "", "upgrade from this `binary` instead of building "+releasedCommit)
	renderBinary   = flag.String("pods.render", "", "render the chart with this `binary` instead of building deploy/helm/render")
	withoutGuards  = flag.Bool("pods.unguarded", false, "probe plain /readyz and turn stable_name off, which must fail TestLifecycle")
)

const (
	repository     = "../.."
	releasedCommit = "b97f8a6"

	// isolatedVariable is set in the process that runs one scenario in its own namespaces.
	isolatedVariable = "PODS_ISOLATED"
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	switch {
	case os.Getenv("COVEY_SCENARIOS") == "":
		fmt.Println("pods: skipped; run them with: make pods")
		return 0
	case os.Geteuid() != 0:
		fmt.Println("pods: skipped; namespaces and mounts need root")
		return 0
	case isIsolated():
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "covey-pods-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if err := buildBinaries(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// buildBinaries builds the binaries that no flag names. The scenarios cannot do that themselves,
// because they have no network from which to download modules.
func buildBinaries(dir string) (err error) {
	if *currentBinary == "" {
		if *currentBinary, err = process.Build(dir); err != nil {
			return err
		}
	}
	if *renderBinary == "" {
		*renderBinary = filepath.Join(dir, "render")
		if _, err := output(exec.Command("go", "build", "-C", repository+"/deploy/helm", "-o", *renderBinary, "./render")); err != nil {
			return err
		}
	}
	if *releasedBinary != "" || !process.HasCommit(releasedCommit) {
		return nil
	}
	*releasedBinary, err = process.BuildCommit(dir, releasedCommit)
	return err
}

func isIsolated() bool { return os.Getenv(isolatedVariable) != "" }

// isolate runs scenario in a copy of the test process that has its own namespaces.
func isolate(t *testing.T, scenario func(*testing.T)) {
	if isIsolated() {
		scenario(t)
		return
	}
	// Like the pods' CPU request, a higher priority keeps other work on the machine from causing an outage.
	args := []string{"-n", "-10", os.Args[0], "-test.v", "-test.run=^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"}
	flag.VisitAll(func(f *flag.Flag) {
		if strings.HasPrefix(f.Name, "pods.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	if deadline, ok := t.Deadline(); ok {
		// The copy times out first, so that its output is shown.
		args = append(args, "-test.timeout="+(time.Until(deadline)*9/10).String())
	}
	cmd := exec.CommandContext(t.Context(), "nice", args...)
	cmd.Env = append(os.Environ(), isolatedVariable+"="+t.TempDir())
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   unix.CLONE_NEWNET | unix.CLONE_NEWPID,
		Unshareflags: unix.CLONE_NEWNS,
		Pdeathsig:    syscall.SIGKILL,
		Setsid:       true, // the kernel may share the CPU between sessions, regardless of priority
	}
	if err := cmd.Start(); err != nil {
		t.Skipf("cannot create namespaces: %v", err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// output runs cmd and returns its standard output. An error includes everything that it printed.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		return string(stdout), fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, stdout, &stderr)
	}
	return string(stdout), nil
}

// check ends the test if a step of the harness has failed.
func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell runs each line as a command. Arguments cannot contain spaces.
func shell(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		args := strings.Fields(line)
		_, err := output(exec.Command(args[0], args[1:]...))
		check(t, err)
	}
}
