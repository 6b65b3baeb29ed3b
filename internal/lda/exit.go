package lda

import "strconv"

// Exit codes from sysexits.h. Postfix, sendmail, Exim and OpenSMTPD retry after exitTempFail. Only
// Exim retries after exitCantCreate, unless its transport has temp_errors = 75.
const (
	exitOK          = 0
	exitUsage       = 64 // invalid command line
	exitData        = 65 // the message is unacceptable, for example too large
	exitNoUser      = 67 // no such user
	exitUnavailable = 69 // rejected for another reason
	exitCantCreate  = 73 // the mailbox does not accept mail
	exitTempFail    = 75 // temporary failure
	exitNoPerm      = 77 // not permitted, for example mail for other domains
	exitConfig      = 78 // the node is not configured for this
)

// exitOf returns the exit code for a server's final reply for a recipient.
func exitOf(r reply) int {
	switch {
	case r.code/100 == 2:
		return exitOK
	case r.code/100 != 5:
		return exitTempFail
	}
	class, subject, detail := r.status()
	if class != 5 {
		subject = 0
	}
	switch {
	case subject == 1 && (detail == 7 || detail == 8): // the sender's address
		return exitUnavailable
	case subject == 1, subject == 0 && r.code == 550:
		return exitNoUser
	case subject == 2:
		return exitCantCreate
	case subject == 3 && detail == 5:
		return exitConfig
	case subject == 3 && detail == 4, subject == 6, subject == 5 && r.code == 550, subject == 0 && r.code == 552:
		return exitData
	case subject == 5, subject == 0 && r.code < 510: // a protocol error, which is not the message's fault
		return exitTempFail
	case subject == 7:
		return exitNoPerm
	}
	return exitUnavailable
}

// worst combines the recipients' exit codes. A temporary failure outweighs a permanent one: the MTA
// gets one result for all recipients, and a duplicate for some is better than a lost message for
// others.
func worst(codes []int) int {
	all := exitOK
	for _, c := range codes {
		if c == exitTempFail || all == exitOK {
			all = c
		}
		if all == exitTempFail {
			break
		}
	}
	return all
}

// status returns the three numbers of the enhanced status code (RFC 3463) at the start of a reply,
// or zeros if it has none.
func (r reply) status() (class, subject, detail int) {
	text := r.first()
	var n [3]int
	for i := range n {
		end := 0
		for end < len(text) && end < 4 && '0' <= text[end] && text[end] <= '9' {
			end++
		}
		if end == 0 || end > 3 || i < 2 && (end == len(text) || text[end] != '.') || i == 2 && end < len(text) && text[end] != ' ' {
			return 0, 0, 0
		}
		n[i], _ = strconv.Atoi(text[:end])
		if i < 2 {
			text = text[end+1:]
		}
	}
	return n[0], n[1], n[2]
}
