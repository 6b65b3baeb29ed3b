package imapd

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey/directory"
)

// Capabilities advertised after login. latestCapabilities are those that the previous release
// lacks; see Config.Latest.
const (
	capabilities = "IMAP4rev1 LITERAL+ ID ENABLE IDLE NAMESPACE UIDPLUS UNSELECT CHILDREN ESEARCH SEARCHRES" +
		" LIST-EXTENDED LIST-STATUS SPECIAL-USE CREATE-SPECIAL-USE MOVE BINARY STATUS=SIZE QUOTA UTF8=ACCEPT CONDSTORE QRESYNC PREVIEW PARTIAL MULTIAPPEND REPLACE"
	latestCapabilities = " IMAP4rev2 CATENATE UIDONLY UIDBATCHES COMPRESS=DEFLATE NOTIFY" +
		" SORT SORT=DISPLAY ESORT THREAD=ORDEREDSUBJECT THREAD=REFERENCES THREAD=REFS I18NLEVEL=1 CONTEXT=SEARCH CONTEXT=SORT INPROGRESS WITHIN"
)

// capabilities returns the capabilities for an account's sessions. After an error the list may be
// incomplete.
func (s *Server) capabilities(ctx context.Context, a directory.Account) (string, error) {
	caps := capabilities
	if s.cfg.Latest() {
		caps += latestCapabilities
	}
	described, err := s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota).Described(ctx)
	if described {
		caps += " OBJECTID"
	}
	return caps + " APPENDLIMIT=" + strconv.FormatInt(s.cfg.AppendLimit, 10), err
}

func (s *session) capability(c *command) error {
	if err := c.end(); err != nil {
		return err
	}
	caps, _ := s.server.capabilities(s.ctx, s.login.Account) // a partial list is still correct
	s.line("* CAPABILITY %s", caps)
	return nil
}

// noop handles NOOP and CHECK. As with any command, updates are sent before the tagged response.
func (s *session) noop(c *command) error { return c.end() }

func (s *session) logout(c *command) error {
	if err := c.end(); err != nil {
		return err
	}
	s.loggedOut = true
	s.respond("", bye("", "Logging out"))
	return nil
}

// serverID is the response to ID.
const serverID = `* ID ("name" "Covey")`

func (s *session) id(c *command) error {
	if err := c.id(); err != nil {
		return err
	}
	s.line(serverID)
	return nil
}

// id parses and discards the parameters of ID (RFC 2971 section 3.1).
func (c *cursor) id() error {
	c.sp()
	if c.peek() != '(' {
		if !strings.EqualFold(c.atom(), "NIL") {
			c.want("NIL or a list")
		}
		return c.end()
	}
	n := 0
	c.list(60, func() {
		n++
		if c.peek() != '"' && (n%2 == 1 || !strings.EqualFold(c.atom(), "NIL")) {
			c.want("a string")
		} else if c.peek() == '"' && len(c.quoted()) > 1024 {
			c.fail(bad("ID value too long"))
		}
	})
	if n%2 == 1 {
		c.want("a value")
	}
	return c.end()
}

// enabled records the extensions that a client has enabled, explicitly (RFC 5161) or by using them.
type enabled struct {
	rev2      bool // IMAP4rev2
	utf8      bool // UTF8=ACCEPT, also implied by IMAP4rev2
	uidOnly   bool // UIDONLY
	condstore bool // CONDSTORE
	qresync   bool // QRESYNC
}

// enable handles ENABLE (RFC 5161). Unknown extensions are ignored.
func (s *session) enable(c *command) error {
	var requested []string
	for c.sp(); c.err == nil; {
		if requested = append(requested, strings.ToUpper(c.atom())); len(requested) > maxItems {
			c.fail(bad("Too many capabilities"))
		}
		if !c.more() {
			break
		}
	}
	if err := c.end(); err != nil {
		return err
	}
	on := "* ENABLED"
	if slices.Contains(requested, "IMAP4REV2") {
		on += " IMAP4rev2"
		s.rev2, s.utf8, s.recent = true, true, nil
	}
	if slices.Contains(requested, "UTF8=ACCEPT") {
		on += " UTF8=ACCEPT"
		s.utf8 = true
	}
	if slices.Contains(requested, "CONDSTORE") {
		on += " CONDSTORE"
		s.enableCondstore()
	}
	if slices.Contains(requested, "QRESYNC") {
		on += " QRESYNC"
		s.enableCondstore()
		s.qresync = true
	}
	if slices.Contains(requested, "UIDONLY") {
		on += " UIDONLY"
		s.uidOnly = true
	}
	s.line("%s", on)
	return nil
}

// namespace handles NAMESPACE (RFC 2342). There is only the personal namespace.
func (s *session) namespace(c *command) error {
	if err := c.end(); err != nil {
		return err
	}
	s.line(`* NAMESPACE (("" "%c")) NIL NIL`, delimiter)
	return nil
}

// getQuota handles GETQUOTA (RFC 2087 section 4.2). Each account has one quota root, with an empty
// name.
func (s *session) getQuota(c *command) error {
	c.sp()
	if root := c.astring(); c.err == nil && root != "" {
		c.fail(no(imap.ResponseCodeNonExistent, "No such quota root"))
	}
	if err := c.end(); err != nil {
		return err
	}
	return s.writeQuota()
}

// getQuotaRoot handles GETQUOTAROOT (RFC 2087 section 4.3). The mailbox need not exist. An account
// without a quota has no root, because the grammar of RFC 9208 does not allow a QUOTA response
// without a limit.
func (s *session) getQuotaRoot(c *command) error {
	name := c.spMailbox()
	if err := c.end(); err != nil {
		return err
	}
	if s.account.Quota() == 0 {
		s.line("* QUOTAROOT %s", s.appendMailbox(nil, name))
		return nil
	}
	s.line(`* QUOTAROOT %s ""`, s.appendMailbox(nil, name))
	return s.writeQuota()
}

// writeQuota sends the QUOTA response, in units of 1,024 bytes with usage rounded up.
func (s *session) writeQuota() error {
	ctx, cancel := s.opContext()
	defer cancel()
	used, err := s.account.Usage(ctx)
	if err != nil {
		return err
	}
	if limit := s.account.Quota(); limit == 0 {
		s.line(`* QUOTA "" ()`)
	} else {
		s.line(`* QUOTA "" (STORAGE %d %d)`, (used.Bytes+1023)/1024, limit/1024)
	}
	return nil
}

func (s *session) setQuota(c *command) error {
	c.fail(no(imap.ResponseCodeNoPerm, "Quotas are set by the administrator"))
	return c.err
}
