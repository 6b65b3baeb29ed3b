package smtpd

import "github.com/emersion/go-smtp"

// admit waits for enough memory to receive the message. If that fails, it returns a reply that
// defers the message. Otherwise the caller must call receive.
func (s *session) admit() *smtp.SMTPError {
	c := s.c
	if c.srv.svc.Admit == nil {
		return nil
	}
	var err error
	if c.admission, err = c.srv.svc.Admit(c.ctx); err == nil {
		return nil
	}
	c.deferred = s.tx
	reply := replyTo(atData, c.kind, err)
	s.logMessage(reply.Code, nil, err)
	return reply
}

// receive handles an admitted message and then releases its memory.
func (s *session) receive(f framing) {
	defer func() {
		s.c.admission.Release()
		s.c.admission = nil
	}()
	s.handleMessage(f)
}

// deferChunk replies to a BDAT command for a message that was not admitted. The chunk is already in
// flight and must be skipped. Later chunks may be in flight too (RFC 3030 section 2), and get the
// same temporary reply, because a 503 could make the sender bounce the message.
func (s *session) deferChunk(ch chunk, reply *smtp.SMTPError) {
	if !s.dropChunk(ch) {
		return
	}
	replies := 1
	if s.c.kind == LMTP && ch.last { // RFC 2033 section 4.3
		replies = len(s.tx.rcptNames)
	}
	for range replies {
		s.c.reply(reply)
	}
	s.c.deferredChunks = reply
	if ch.last {
		s.tx, s.c.deferredChunks = nil, nil
	}
}
