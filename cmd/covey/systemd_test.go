package main

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"
)

func TestStartIsExtendedUntilItEnds(t *testing.T) {
	t.Parallel()
	for _, interrupt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			sent := make(chan string, 1000)
			stop := notifier(func(state string) { sent <- state }).extendStart(ctx)
			defer stop()
			for start := time.Now(); time.Since(start) < time.Hour; {
				select {
				case state := <-sent:
					if state != "EXTEND_TIMEOUT_USEC=300000000" {
						t.Fatalf("sent %q", state)
					}
				case <-time.After(startExtension / 2):
					t.Fatal("the extension was not renewed in time")
				}
			}
			if interrupt {
				cancel()
			} else {
				stop()
			}
			select {
			case <-sent:
				t.Errorf("extended after the end (interrupted: %v)", interrupt)
			case <-time.After(time.Hour):
			}
		})
	}
}

func FuzzNotifierStatus(f *testing.F) {
	f.Add("refused\nREADY=1")
	f.Add("\x00\xff\r\x1b")
	f.Add(strings.Repeat("€", 5000))
	f.Fuzz(func(t *testing.T, text string) {
		var sent string
		notifier(func(state string) { sent = state }).status(text)
		if !strings.HasPrefix(sent, "STATUS=") || len(sent) > 4000 || !utf8.ValidString(sent) || strings.ContainsAny(sent, "\x00\r\n\x1b") {
			t.Errorf("sent %q", sent)
		}
	})
}
