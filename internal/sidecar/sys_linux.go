package sidecar

import (
	"cmp"
	"errors"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// attributes give a sidecar a session of its own. A terminal's signals are for the parent
// alone then, and where Linux schedules by sessions (sched(7), autogroup) the sidecar does not
// wait among the parent's threads. The signal is for one that hangs when its parent dies. It
// comes at the end of the parent's thread, and Go ends only threads that were left locked.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}

// askForShortSlices gives all threads the shortest time slice. From Linux 6.12 on such a thread
// comes before those with longer slices when it wakes, and gets no more time in all
// (sched_setattr(2)). New threads inherit it. Where it is not allowed, answers come a little later.
func askForShortSlices() {
	const slice = 100 * time.Microsecond
	threads, _ := os.ReadDir("/proc/self/task")
	for _, t := range threads {
		id, _ := strconv.Atoi(t.Name())
		if attr, err := unix.SchedGetAttr(id, 0); err == nil && attr.Policy == unix.SCHED_NORMAL {
			attr.Runtime = uint64(slice)
			_ = unix.SchedSetAttr(id, attr, 0)
		}
	}
}

// pair returns the two ends of a new connection.
func pair(kind int) (ours *net.UnixConn, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	theirs = os.NewFile(uintptr(fds[1]), "theirs")
	if ours, err = unixConn(os.NewFile(uintptr(fds[0]), "ours")); err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return ours, theirs, nil
}

func isPackets(fd int) bool {
	kind, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
	return err == nil && kind == unix.SOCK_SEQPACKET
}

// sendTwo sends two descriptors in one packet.
func sendTwo(to *net.UnixConn, first syscall.Conn, second *os.File) error {
	raw, err := first.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	err = raw.Control(func(fd uintptr) {
		_, _, sent = to.WriteMsgUnix([]byte{0}, unix.UnixRights(int(fd), int(second.Fd())), nil)
	})
	return cmp.Or(err, sent)
}

// receiveTwo is the other end of sendTwo.
func receiveTwo(from *net.UnixConn) (first, second *os.File, err error) {
	control := make([]byte, unix.CmsgSpace(2*4))
	_, n, _, _, err := from.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, nil, err
	}
	var fds []int
	if list, _ := unix.ParseSocketControlMessage(control[:n]); len(list) > 0 { // the kernel wrote it
		fds, _ = unix.ParseUnixRights(&list[0])
	}
	if len(fds) < 2 { // the kernel closes those that find no room: unix(7)
		for _, fd := range fds {
			_ = unix.Close(fd)
		}
		return nil, nil, syscall.EMFILE
	}
	return os.NewFile(uintptr(fds[0]), "first"), os.NewFile(uintptr(fds[1]), "second"), nil
}

const pageSize = unsafe.Sizeof(Page{})

// newPage returns a page, and a file by which another process maps it.
func newPage() (*Page, *os.File, error) {
	fd, err := unix.MemfdCreate("page", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, nil, os.NewSyscallError("memfd_create", err)
	}
	f := os.NewFile(uintptr(fd), "page")
	if _, err := f.Write(make([]byte, pageSize)); err != nil { // so that no access finds it without memory
		return nil, nil, errors.Join(err, f.Close())
	}
	p, err := mapPage(fd)
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return p, f, nil
}

func mapPage(fd int) (*Page, error) {
	p, err := unix.MmapPtr(fd, 0, nil, pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, os.NewSyscallError("mmap", err)
	}
	return (*Page)(p), nil
}

func freePage(p *Page) { _ = unix.MunmapPtr(unsafe.Pointer(p), pageSize) } // fails only for what is no page
