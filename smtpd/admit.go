package smtpd

import "github.com/emersion/go-smtp"

// admit waits for the memory to receive the transaction's message. If there is none, it returns
// the reply that defers the message. Otherwise receive must follow.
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

// receive is message for a message that was admitted.
func (s *session) receive(f framing) {
	defer func() {
		s.c.admission.Release()
		s.c.admission = nil
	}()
	s.message(f)
}

// deferChunk answers the first BDAT of a message that was not admitted. The chunk is already on
// its way and has to be skipped. Later chunks may be too (RFC 3030 section 2), and get the same
// temporary reply: a 503 could make the sender bounce the message.
func (s *session) deferChunk(ch chunk, reply *smtp.SMTPError) {
	if !s.dropChunk(ch) {
		return
	}
	replies := 1
	if s.c.kind == LMTP && ch.last { // RFC 2033 section 4.3
		replies = len(s.tx.named)
	}
	for range replies {
		s.c.reply(reply)
	}
	s.c.deferredChunks = reply
	if ch.last {
		s.tx, s.c.deferredChunks = nil, nil
	}
}
