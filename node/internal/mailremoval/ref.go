package mailremoval

import (
	"fmt"
	"hash/crc32"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

// A position is the place of a copy in an account. A search visits the folders in the order of their IDs,
// and then the deleted mail, so that it still finds a message that its user deletes meanwhile.
type position struct {
	Folder covey.MailboxID `json:"f"` // deletedMail for a retained copy
	Number uint64          `json:"n"` // the UID, or the ID of the retained entry
}

const deletedMail covey.MailboxID = 1<<63 - 1

// A ref identifies a copy. After an account has been moved or restored, its position may hold another
// message, which the stamp tells apart.
type ref struct {
	Account covey.AccountID
	position
	stamp
}

// A stamp is what a copy keeps wherever it is moved.
type stamp struct {
	Date int64 // of arrival, in Unix time
	Sum  uint32
}

// sumOf returns a checksum that all copies of a message share, including queued ones.
func sumOf(s *message.Summary) uint32 {
	return crc32.ChecksumIEEE(fmt.Append(nil, s.Header.MessageID, s.Header.From, s.Header.Subject, s.Size))
}

const (
	refFormat = "%x.%x.%x.%x.%x"
	maxRef    = 100 // bytes
)

func (r ref) String() string {
	return fmt.Sprintf(refFormat, uint64(r.Account), uint64(r.Folder%deletedMail), r.Number, r.Date, r.Sum)
}

func parseRef(s string) (r ref, err error) {
	_, err = fmt.Sscanf(s[:min(len(s), maxRef)], refFormat, &r.Account, &r.Folder, &r.Number, &r.Date, &r.Sum)
	if r.Folder == 0 {
		r.Folder = deletedMail
	}
	if err != nil || r.String() != s {
		return ref{}, covey.Errorf(covey.Invalid, "invalid reference %.64q: use the ref of a match from a search", s)
	}
	return r, nil
}
