package bench

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A modem carries what it carries, both ways, and all that it can when the load is over.
func TestLineTakesItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		over := make(chan struct{})
		var armed atomic.Int64 // by both ways
		l := &throttledConn{Conn: here, rate: modemRate, resetDeadline: func() { armed.Add(1) }, loadDone: over}
		go func() { _, _ = io.Copy(there, there) }()
		begin := time.Now()
		done := make(chan error, 1)
		go func() {
			_, err := io.ReadFull(l, make([]byte, 3*modemRate))
			done <- err
		}()
		if _, err := l.Write(make([]byte, 3*modemRate)); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took < 3*time.Second || took > 4*time.Second || armed.Load() < 24 {
			t.Errorf("3 s of octets took %v, in %d parts", took, armed.Load())
		}
		close(over)
		begin = time.Now()
		go func() {
			_, err := io.ReadFull(l, make([]byte, 100*modemRate))
			done <- err
		}()
		if _, err := l.Write(make([]byte, 100*modemRate)); err != nil || <-done != nil || time.Since(begin) > 0 {
			t.Errorf("after the end: %v, %v", err, time.Since(begin))
		}
		here.Close()
		there.Close()
	})
}

// What a server does with the last octets takes time after they have come.
func TestLineBringsOctetsAtTheirTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer here.Close()
		l := &throttledConn{Conn: here, rate: modemRate, resetDeadline: func() {}}
		go func() {
			defer there.Close()
			_, _ = io.ReadFull(there, make([]byte, modemRate))
			<-time.After(time.Second / 5)
		}()
		begin := time.Now()
		_, err := l.Write(make([]byte, modemRate))
		if _, end := l.Read(make([]byte, 1)); err != nil || end != io.EOF || time.Since(begin) != 6*time.Second/5 {
			t.Errorf("%v, %v after %v, want 1.2 s", err, end, time.Since(begin))
		}
	})
}
