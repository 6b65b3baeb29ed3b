package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// syncedWrites performs n synced appends of 8 KiB to a file. It returns the duration of each in
// milliseconds.
func syncedWrites(dir string, n int) (took []float64, err error) {
	err = withAppender(dir, func(write func() (float64, error)) error {
		for range n {
			ms, err := write()
			if err != nil {
				return err
			}
			took = append(took, ms)
		}
		return nil
	})
	return took, err
}

// watchDisk appends and syncs 8 KiB five times per second until ctx ends, and returns the longest
// write in seconds. This reveals disk stalls caused by other activity.
func watchDisk(ctx context.Context, dir string) (longest float64, err error) {
	err = withAppender(dir, func(write func() (float64, error)) error {
		for {
			ms, err := write()
			if err != nil {
				return err
			}
			longest = max(longest, ms/1000)
			if pause(ctx, 200*time.Millisecond) != nil {
				return nil
			}
		}
	})
	return longest, err
}

// withAppender creates a temporary file and passes the callback a function that appends 8 KiB to
// it, syncs it, and returns the elapsed milliseconds.
func withAppender(dir string, do func(write func() (ms float64, err error)) error) (err error) {
	f, err := os.Create(filepath.Join(dir, "appended"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	block := make([]byte, messageSize)
	n := 0
	return do(func() (float64, error) {
		block[n%len(block)]++ // make every block different
		began := time.Now()
		if _, err := f.WriteAt(block, int64(n)*messageSize); err != nil {
			return 0, err
		}
		if err := unix.Fdatasync(int(f.Fd())); err != nil {
			return 0, err
		}
		n++
		return float64(time.Since(began)) / float64(time.Millisecond), nil
	})
}
