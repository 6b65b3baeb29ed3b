// Package sidecar runs a second process of the same program, which takes connections over
// from the first. It is for answers that must not wait for the first one's scheduler and
// garbage collector. Only Linux has it.
//
// The second process inherits three descriptors:
//
//	3   a stream: values in package gob's form from the parent, an octet back for each
//	4   packets: a connection that is handed over, and a new one that leads to the parent
//	5   a page of memory that both have mapped
//
// Both are the same program, so that none of this has a version or is checked as foreign
// bytes are. The sidecar learns from the end of the stream that its parent is gone.
package sidecar

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"
)

// The descriptors of a sidecar, as the package comment has them.
const (
	streamFD = 3 + iota
	packetsFD
	pageFD
)

const (
	sendTime = 10 * time.Second // for a sidecar to take a value in
	giveTime = time.Second      // to make room for a connection
	stopTime = time.Second      // to end by itself
)

// ErrHangs is the error of a sidecar that is there and does not answer.
var ErrHangs = fmt.Errorf("it did not answer for %v, and is killed", sendTime)

// A Page is memory that both processes see. It begins with zeros.
type Page [512]atomic.Uint64

// A Process is a sidecar as its parent sees it. Send is called by one goroutine at a time,
// Give by any number.
type Process struct {
	Page *Page // not to be touched after Close

	cmd     *exec.Cmd
	stream  *net.UnixConn
	values  *gob.Encoder // to stream
	packets *net.UnixConn
}

// Start starts a command that calls Attach.
func Start(cmd *exec.Cmd) (_ *Process, err error) {
	p := &Process{cmd: cmd}
	cmd.ExtraFiles, cmd.SysProcAttr = make([]*os.File, 3), attributes()
	defer func() {
		for _, f := range cmd.ExtraFiles {
			_ = f.Close() // nil too
		}
		if err != nil {
			p.Close()
			err = fmt.Errorf("start %s: %w", cmd.Path, err)
		}
	}()
	if p.stream, cmd.ExtraFiles[0], err = pair(syscall.SOCK_STREAM); err != nil {
		return nil, err
	}
	if p.packets, cmd.ExtraFiles[1], err = pair(syscall.SOCK_SEQPACKET); err != nil {
		return nil, err
	}
	if p.Page, cmd.ExtraFiles[2], err = newPage(); err != nil {
		return nil, err
	}
	p.values = gob.NewEncoder(p.stream)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return p, nil
}

// Send has the sidecar receive a value, and waits until it has dealt with it. After an error
// the sidecar is of no use: it has ended, or the error is ErrHangs.
func (p *Process) Send(v any) error {
	_ = p.stream.SetDeadline(time.Now().Add(sendTime)) // fails if it is closed: so will the write
	err := p.values.Encode(v)
	if err == nil {
		_, err = p.stream.Read(make([]byte, 1))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return ErrHangs
	}
	return err
}

// Give hands a connection to the sidecar, and returns a new one that leads to it: see
// Conn.Parent. The caller closes both. After an error c is the caller's alone.
func (p *Process) Give(c net.Conn) (net.Conn, error) {
	peer, ok := c.(syscall.Conn)
	if !ok {
		return nil, fmt.Errorf("hand over a %T: no descriptor", c)
	}
	ours, theirs, err := pair(syscall.SOCK_STREAM)
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	_ = p.packets.SetWriteDeadline(time.Now().Add(giveTime)) // as in Send
	if err := sendTwo(p.packets, peer, theirs); err != nil {
		return nil, errors.Join(fmt.Errorf("hand over a connection: %w", err), ours.Close())
	}
	return ours, nil
}

// Stop tells the sidecar to end, kills it if it has not within a second, and returns how it
// ended. It is called once. A Send under way fails; a connection that is given meanwhile is lost.
func (p *Process) Stop() error {
	_ = p.stream.Close()
	late := time.AfterFunc(stopTime, func() { _ = p.cmd.Process.Kill() }) // fails if it has ended
	defer late.Stop()
	return p.cmd.Wait()
}

// Close frees what a sidecar that was stopped has left. It is called once.
func (p *Process) Close() {
	for _, c := range []*net.UnixConn{p.stream, p.packets} {
		if c != nil {
			_ = c.Close()
		}
	}
	if p.Page != nil {
		freePage(p.Page)
	}
}

// A Parent is the process that started this one. It is the net.Listener of the connections
// that it hands over.
type Parent struct {
	Page *Page

	stream  *net.UnixConn
	packets *net.UnixConn
}

// Attach returns the parent of a process that Start has started. It is called once.
func Attach() (p *Parent, err error) {
	if !isPackets(packetsFD) {
		return nil, errors.New("a node starts its sidecar by itself when an MTA needs one: see docs/mta.md")
	}
	askForShortSlices()
	p = new(Parent)
	if p.stream, err = unixConn(os.NewFile(streamFD, "stream")); err != nil {
		return nil, err
	}
	if p.packets, err = unixConn(os.NewFile(packetsFD, "packets")); err != nil {
		return nil, err
	}
	p.Page, err = mapPage(pageFD)
	return p, err
}

// Receive calls take with each value that the parent sends, and returns nil when it sends no more.
func Receive[T any](p *Parent, take func(T)) error {
	values := gob.NewDecoder(p.stream)
	for {
		var v T
		err := values.Decode(&v)
		if err == nil {
			take(v)
			_, err = p.stream.Write([]byte{0})
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, new(*net.OpError)):
			return nil
		case err != nil:
			return fmt.Errorf("receive from the parent: %w", err)
		}
	}
}

// A Conn is a connection that was handed over.
type Conn struct {
	net.Conn
	Parent net.Conn // the other end is what Give returned
}

// Close closes both connections.
func (c Conn) Close() error { return errors.Join(c.Conn.Close(), c.Parent.Close()) }

// Accept returns the next connection that is handed over, a Conn. One for which there are no
// descriptors is closed, and the error is syscall.EMFILE. io.EOF: the parent is gone.
func (p *Parent) Accept() (net.Conn, error) {
	peer, parent, err := receiveTwo(p.packets)
	if err != nil {
		return nil, err
	}
	defer peer.Close()
	var c Conn
	if c.Parent, err = unixConn(parent); err != nil {
		return nil, err
	}
	if c.Conn, err = net.FileConn(peer); err != nil {
		return nil, errors.Join(err, c.Parent.Close())
	}
	return c, nil
}

// Close ends Accept and Receive. It may be called again.
func (p *Parent) Close() error {
	_, _ = p.packets.Close(), p.stream.Close() // fail only the second time
	return nil
}

// Addr returns an address without a name.
func (p *Parent) Addr() net.Addr { return &net.UnixAddr{Net: "unixpacket"} }

// unixConn makes a connection of a file, which it closes.
func unixConn(f *os.File) (*net.UnixConn, error) {
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	return c.(*net.UnixConn), nil
}
