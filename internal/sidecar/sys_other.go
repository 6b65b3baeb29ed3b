//go:build !linux

package sidecar

import (
	"errors"
	"net"
	"os"
	"syscall"
)

func attributes() *syscall.SysProcAttr                     { return nil }
func askForShortSlices()                                   {}
func pair(int) (*net.UnixConn, *os.File, error)            { return nil, nil, errors.ErrUnsupported }
func isPackets(int) bool                                   { return false }
func sendTwo(*net.UnixConn, syscall.Conn, *os.File) error  { return errors.ErrUnsupported }
func receiveTwo(*net.UnixConn) (*os.File, *os.File, error) { return nil, nil, errors.ErrUnsupported }
func newPage() (*Page, *os.File, error)                    { return nil, nil, errors.ErrUnsupported }
func mapPage(int) (*Page, error)                           { return nil, errors.ErrUnsupported }
func freePage(*Page)                                       {}
