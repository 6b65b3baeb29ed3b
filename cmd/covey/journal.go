package main

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"syscall"
)

// isJournal reports whether w is connected to journald. The variable alone does not prove that,
// because a process with redirected output inherits it too (systemd.exec(5)).
func isJournal(w io.Writer, env environ) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		return false
	}
	st := info.Sys().(*syscall.Stat_t)
	return env.get("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", st.Dev, st.Ino)
}

// writeAtLevel writes whole lines to w. If w is the journal, each line gets the level's priority.
func writeAtLevel(w io.Writer, level slog.Level, text []byte) (int, error) {
	if p, ok := w.(printer); !ok || !p.journal {
		return w.Write(text)
	}
	var prefixed []byte
	for line := range bytes.Lines(text) {
		prefixed = append(prefixed, priorityPrefix(level)...)
		prefixed = append(prefixed, line...)
	}
	if _, err := w.Write(prefixed); err != nil {
		return 0, err
	}
	return len(text), nil
}

// priorityPrefix returns the syslog priority of a level, as in sd-daemon(3).
func priorityPrefix(level slog.Level) string {
	switch {
	case level >= slog.LevelError:
		return "<3>"
	case level >= slog.LevelWarn:
		return "<4>"
	case level >= slog.LevelInfo:
		return "<6>"
	}
	return "<7>"
}

// A journalLog is the output of a slog.TextHandler that logs to the journal. That handler writes one
// record per call, and puts only the time before the level.
type journalLog struct{ journal printer }

func (j journalLog) Write(record []byte) (int, error) {
	_, rest, _ := bytes.Cut(record, []byte(slog.LevelKey+"="))
	name, _, _ := bytes.Cut(rest, []byte(" "))
	level := slog.LevelInfo
	_ = level.UnmarshalText(name) // the handler writes only valid names
	return writeAtLevel(j.journal, level, record)
}
