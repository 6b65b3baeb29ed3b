package settings

import (
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/service/brand"
)

// brandSettings is the part of the table that brand.Store stores.
func (s Store) brandSettings() []Setting {
	const group = "Branding"
	b := brand.Store{Directory: s.Directory}
	return []Setting{{
		Name: "brand_name", Label: "Brand name", Group: group, Type: text("NAME"), Feature: feature.Branding,
		Help:  "Name that webmail and the console show instead of Covey.",
		store: stored(b.Name, b.SetName),
	}, {
		Name: "logo", Label: "Logo", Group: group, Type: pngImage(), Feature: feature.Branding,
		Help:  "PNG logo of up to 45 KiB, shown next to the name; make it empty to remove it. A square one of at least 192 pixels is also webmail's icon. The API and the set-up file take a data: URL.",
		store: stored(b.Logo, b.SetLogo),
	}, {
		Name: "help_url", Label: "Help link", Group: group, Type: text("URL"), Feature: feature.Branding,
		Help:  "Page or mailto: URL at which users get help, such as a new password. Webmail links to it on the login page and in the account menu.",
		store: stored(b.HelpURL, b.SetHelpURL),
	}}
}

// pngImage is a data URL, which is too long to show.
func pngImage() Type {
	return newType(Type{JSON: "string", Placeholder: "FILE", IsImage: true}, func(s string) (string, error) { return s, nil }, brand.DescribeLogo)
}
