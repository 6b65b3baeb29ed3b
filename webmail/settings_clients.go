package webmail

import (
	"cmp"

	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/directory"
)

// A clientsPage is the data for the page that explains how to set up a mail client.
type clientsPage struct {
	autoconfig.Settings
	Address string
}

func (v settingsHandler) clientSettings() autoconfig.Settings {
	s := v.clusterClientSettings()
	if v.s.cfg.DomainHost != nil {
		s.Host = cmp.Or(v.s.cfg.DomainHost(v.account.Address.Domain), s.Host)
	}
	if s.DAVURL() == "" { // behind a proxy whose name is not configured, or on the local host
		s.DAV.Origin = "http://" + v.r.Host
		if v.client.TLS {
			s.DAV.Origin = "https://" + v.r.Host
		}
	}
	return s
}

func (v settingsHandler) clusterClientSettings() autoconfig.Settings {
	if v.s.cfg.ClientsFor != nil {
		return v.s.cfg.ClientsFor(v.r)
	}
	return v.s.cfg.Clients()
}

func (v settingsHandler) showClients() error {
	return v.showSettings("settings-clients", clientsPage{v.clientSettings(), v.account.Address.String()})
}

func (v settingsHandler) downloadProfile() error {
	fields, err := v.s.cfg.Directory.Info(v.account.ID)
	if err != nil {
		return err
	}
	name := ""
	for _, f := range fields {
		if f.Key == directory.InfoName {
			name = f.Value
		}
	}
	v.clientSettings().ServeProfile(v.w, v.account.Address.String(), name)
	return nil
}
