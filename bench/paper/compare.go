package paper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/thirdparty"
)

// Compare runs the comparison. It first checks for missing prerequisites (see [ErrMissing]). When
// ctx ends, all processes are killed immediately, and the result contains the loads completed so
// far.
func Compare(ctx context.Context, cfg Config) (*Result, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	res := &Result{
		Began: time.Now().UTC().Truncate(time.Second), Version: cfg.Version, Machine: machine(), Settings: cfg.settings(),
		Programs: make(map[string]string), Measures: cfg.isLongEnough(),
	}
	if err := res.resume(cfg.Earlier); err != nil {
		return nil, err
	}
	defer func() {
		res.sort()
		res.Peaks = res.Figures()
		_, res.Unfinished = cfg.next(res.Runs)
	}()
	if _, more := cfg.next(res.Runs); !more {
		return res, nil
	}
	if err := checkPrerequisites(ctx, &cfg); err != nil {
		return nil, err
	}
	if cfg.Agent == "" && res.Measures {
		cfg.Say("covey-paper-agent (built by make build) was not found next to covey. Using covey instead, which roughly doubles the CPU time per message for systems with a local agent")
	}
	return res, cfg.runInLab(ctx, res)
}

// runInLab starts the coordinating process (the lab) with a temporary directory, runs the remaining
// loads in it, and then removes the directory and the control groups.
func (c *Config) runInLab(ctx context.Context, res *Result) (err error) {
	dir, err := os.MkdirTemp(c.Dir, fmt.Sprintf("covey-paper-%d-", os.Getpid()))
	if err != nil {
		return err
	}
	setup := labSetup{Data: dir, Binary: c.Binary, Agent: c.Agent, Cache: c.Cache, Groups: filepath.Base(dir), Users: c.Users, Size: c.Size, CPUs: c.CPUs, Outage: c.Outage, Warm: res.Measures, Idle: c.idleFraction()}
	defer func() {
		g := &cgroups{root: cgroupRoot, name: setup.Groups}
		err = errors.Join(err, g.remove(), os.RemoveAll(dir))
	}()
	if err := os.Chmod(dir, 0o755); err != nil { // the servers run as other users
		return err
	}
	runtime.LockOSThread() // the lab is killed when the thread that started it exits
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, c.Binary, "bench", PartCommand, "lab")
	isolate(cmd)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the lab: %w", err)
	}
	err = c.runSteps(res, json.NewDecoder(out), json.NewEncoder(in), setup)
	if err != nil {
		_ = cmd.Process.Kill()
	}
	_ = in.Close()
	waitErr := cmd.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return errors.Join(err, waitErr)
}

// runSteps sends the loads to the lab one at a time and collects the results.
func (c *Config) runSteps(res *Result, from *json.Decoder, to *json.Encoder, setup labSetup) error {
	if err := to.Encode(setup); err != nil {
		return fmt.Errorf("the lab did not start: %w", err)
	}
	for {
		step, more := c.next(res.Runs)
		if !more {
			return nil
		}
		if err := to.Encode(step); err != nil {
			return fmt.Errorf("the lab exited: %w", err)
		}
		for done := false; !done; {
			var r labReply
			if err := from.Decode(&r); err != nil {
				return fmt.Errorf("the lab exited: %w", err)
			}
			switch {
			case r.Say != "":
				c.Say(r.Say)
			case r.Programs != "":
				if err := res.setPrograms(step.System, r.Programs); err != nil {
					return err
				}
			case r.Run != nil:
				res.Runs = append(res.Runs, *r.Run)
				c.Say("  " + r.Run.outcome())
				done = true
			}
		}
		if c.Done != nil {
			if err := c.Done(res); err != nil {
				return err
			}
		}
	}
}

// machine describes the machine on which the comparison runs.
func machine() string {
	return fmt.Sprintf("%d CPUs, %s/%s, Linux %s, %s", runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, thirdparty.Version("uname", "-r"), runtime.Version())
}

// setPrograms records the versions of a system's programs. In a resumed run, it returns an error if
// they differ from the versions used for the earlier loads.
func (r *Result) setPrograms(system, versions string) error {
	earlier := r.Programs[system]
	if earlier != "" && earlier != versions && slices.ContainsFunc(r.Runs, func(run Run) bool { return run.System == system }) {
		return covey.Errorf(covey.Invalid, "the earlier run used %s for %s, but this one uses %s: choose a different directory", earlier, system, versions)
	}
	r.Programs[system] = versions
	return nil
}
