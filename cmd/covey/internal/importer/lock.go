package importer

import (
	"errors"
	"math"
	"os"
	"syscall"

	"github.com/covey-mail/covey/transfer"
)

// lockAccount keeps two commands on one node from importing into the same account, even if one is
// too old for transfer.Client.Exclusive. It locks the byte of the data directory whose offset is the account's ID,
// so it needs no file, and a killed command leaves nothing behind. A directory allows only shared
// locks, so each command takes one and then checks for another.
func lockAccount(dir *os.File, a transfer.Account) (unlock func(), err error) {
	lock := func(cmd int, kind int16) (syscall.Flock_t, error) {
		l := syscall.Flock_t{Type: kind, Start: int64(a.ID % math.MaxInt64), Len: 1}
		err := syscall.FcntlFlock(dir.Fd(), cmd, &l)
		return l, err
	}
	unlock = func() { _, _ = lock(syscall.F_SETLK, syscall.F_UNLCK) } // exiting releases it too
	if _, err := lock(syscall.F_SETLK, syscall.F_RDLCK); err != nil {
		return unlock, nil // the file system has no such locks, which is no reason not to import
	}
	if other, err := lock(syscall.F_GETLK, syscall.F_WRLCK); err == nil && other.Type != syscall.F_UNLCK {
		unlock()
		return nil, errors.New("another import into this account is running: wait for it to finish")
	}
	return unlock, nil
}
