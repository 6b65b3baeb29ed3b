package node

import (
	"cmp"
	"context"
	"net/url"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/dav"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/mailbox"
)

const davPath = dav.Path

// DAVConfig is the [dav] table. Covey serves calendars and contacts on its http and https listeners. These
// keys send clients to another server instead. Use the same values on every node.
type DAVConfig struct {
	CalDAV  string `toml:"caldav"`  // URL to which /.well-known/caldav redirects, such as "https://dav.example.org/". If empty, clients use Covey's own calendars.
	CardDAV string `toml:"carddav"` // URL to which /.well-known/carddav redirects. If empty, clients use Covey's own address books.
}

// builtIn returns the services to advertise as Covey's own.
func (c DAVConfig) builtIn(dir *directory.Service) autoconfig.DAV {
	if !feature.Collections.On(dir.Level()) {
		return autoconfig.DAV{}
	}
	return autoconfig.DAV{Calendars: c.CalDAV == "", Contacts: c.CardDAV == "", Path: davPath, Origin: dir.WebmailURL()}
}

func (c DAVConfig) validate() error {
	return cmp.Or(checkDAVURL("caldav", c.CalDAV), checkDAVURL("carddav", c.CardDAV))
}

func checkDAVURL(key, text string) error {
	u, err := url.Parse(text)
	switch {
	case text == "":
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "":
		return covey.Errorf(covey.Invalid, "[dav] %s %q is not a URL such as https://dav.example.org/", key, text)
	case u.User != nil:
		return covey.Errorf(covey.Invalid, "[dav] %s must not contain a user name or password, because the URL is public", key)
	}
	return nil
}

// davRoutes creates the CalDAV and CardDAV handler, and returns its routes.
func davRoutes(n *Node, views *calendars.Service) []httpd.Route {
	users := account.Config{Directory: n.engine.directory, Logger: n.log, Collections: n.engine.collections}
	h := dav.New(dav.Config{
		Calendars: n.cfg.DAV.CalDAV == "",
		Contacts:  n.cfg.DAV.CardDAV == "",
		Open: func(mail *mailbox.Account) *collection.Store {
			return n.engine.collections.Open(mailbox.Objects{Account: mail})
		},
		ConvertContacts: func(ctx context.Context, a directory.Account, mail *mailbox.Account) error {
			return account.New(users, a, mail).ConvertContacts(ctx)
		},
		Language: func(ctx context.Context, a directory.Account) *i18n.Language {
			return account.NoticeLanguage(ctx, n.engine.directory, n.engine.mailboxes, a)
		},
		Aliases: func(a directory.Account, mail *mailbox.Account) []covey.Address {
			return account.New(users, a, mail).Aliases()
		},
		Directory: n.engine.directory,
		Meetings:  n.engine.meetings,
		Views:     views,
		Level:     n.engine.directory.Level,
		Memory:    n.memory.requests,
		Logger:    n.servers.log,
	})
	n.metrics.MustRegister(h.Collectors()...)
	return h.Routes()
}
