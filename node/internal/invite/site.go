package invite

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/node/admin"
)

// A site is where links lead to. It never depends on a request, whose Host header the client controls.
type site struct {
	url       string // without a path
	localOnly bool
}

const (
	setURLAdvice  = "an operator can set the public address of webmail in the cluster setting webmail_url"
	localOnlyText = "the link works only on the server itself, because no node serves HTTPS; " + setURLAdvice
)

func (s *Service) site(ctx context.Context) (site, error) {
	if url := s.dir.WebmailURL(); url != "" {
		return site{url: url}, nil
	}
	nodes := []autoconfig.Settings{s.cfg.Own()}
	if nodes[0].Ports.HTTPS == 0 {
		nodes = append(nodes, s.cfg.All(ctx)...)
	}
	return siteOf(nodes, s.dir.ClientHostname())
}

// CheckSite returns the error with which Invite would reject r for lack of a webmail address, if the
// cluster has these nodes and no webmail URL.
func CheckSite(nodes []autoconfig.Settings, r admin.InviteRequest) error {
	if len(nodes) == 0 {
		nodes = []autoconfig.Settings{{}}
	}
	at, err := siteOf(nodes, "")
	if err == nil && at.localOnly && r.To != "" {
		return covey.Errorf(covey.Conflict, "%s", localOnlyText)
	}
	return err
}

// siteOf returns the site of the first node that serves HTTPS. Without TLS, a node accepts passwords only
// from its own host or through a proxy, whose name it does not know. The first node is this one.
func siteOf(nodes []autoconfig.Settings, clientHostname string) (site, error) {
	for _, n := range nodes {
		if n.Ports.HTTPS != 0 {
			host := net.JoinHostPort(cmp.Or(clientHostname, n.Host), strconv.Itoa(n.Ports.HTTPS))
			return site{url: "https://" + strings.TrimSuffix(host, ":443")}, nil
		}
	}
	if port := nodes[0].Ports.HTTP; port != 0 {
		return site{url: "http://localhost:" + strconv.Itoa(port), localOnly: true}, nil
	}
	return site{}, covey.Errorf(covey.Conflict, "an invitation is a link to webmail, but no node serves HTTPS; add a [listen] https address, or %s", setURLAdvice)
}
