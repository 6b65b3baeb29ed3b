package main

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

func TestLogLevelsBecomePriorities(t *testing.T) {
	t.Parallel()
	for level, want := range map[slog.Level]string{slog.LevelDebug: "<7>", slog.LevelInfo: "<6>", slog.LevelWarn: "<4>", slog.LevelError: "<3>"} {
		var out strings.Builder
		logger(printer{w: &out, journal: true}, true).With("level", 33).Log(t.Context(), level, "level=ERROR \n<0>")
		if got := out.String(); !strings.HasPrefix(got, want+"time=") || strings.Count(got, "\n") != 1 {
			t.Errorf("%v: got %q, want one line with %s", level, got, want)
		}
	}
}

func TestOnlyTheJournalGetsPriorities(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, flag  string
		inodeOffset uint64
		want        string
	}{
		{"failed start", "--replicas=2", 0, `^<4>covey: ignoring .*\n<3>covey: .*replicas.*\n$`},
		{"several lines", "--unknown", 0, `^<4>.*\n(<3>.*\n){2,}$`},
		{"redirected", "--replicas=2", 1, `^(covey: .*\n){2}$`},
	} {
		file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		var st syscall.Stat_t
		if err := syscall.Stat(file.Name(), &st); err != nil {
			t.Fatal(err)
		}
		env := environ{"COVEY_TYPO=1", fmt.Sprintf("JOURNAL_STREAM=%d:%d", st.Dev, st.Ino+tt.inodeOffset)}
		run(t.Context(), []string{"serve", "--data", t.TempDir(), tt.flag}, stdio{nil, file, file, env})
		if got, err := os.ReadFile(file.Name()); err != nil || !regexp.MustCompile(tt.want).Match(got) {
			t.Errorf("%s: got %q, %v", tt.name, got, err)
		}
	}
}
