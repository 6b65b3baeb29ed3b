package directory

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

func languageSamples() []Command { return []Command{setLanguage{"a.example", "de"}} }

func TestDomainLanguages(t *testing.T) {
	ctx := t.Context()
	l := newLocal(t, 1, Level)
	l.must(AddDomain{"a.example", testTime}, AddDomain{"aa.example", testTime}, AddDomain{"a.example.org", testTime})
	l.must(setLanguage{"aa.example", "ko"}, setLanguage{"a.example.org", "ja"})
	for _, step := range []struct {
		domain, tag, want string
		err               error
	}{
		{"A.example", "DE", "de", nil},
		{"a.example", "tlh", "de", covey.Invalid},
		{"b.example", "fr", "de", covey.NotFound},
		{"a.example", "en", "", nil},
		{"a.example", "pl", "pl", nil},
	} {
		err := l.Languages().Set(ctx, step.domain, step.tag)
		if got := l.Languages().Of("a.example"); got != step.want || !errors.Is(err, step.err) {
			t.Errorf("%+v: got %q, error %v", step, got, err)
		}
	}
	l.must(RemoveDomain{"aa.example"}, AddDomain{"aa.example", testTime})
	restored := newLocal(t, 1, Level)
	if err := l.Service.Dump(ctx, func(d *Dump) error { return restored.Service.Load(ctx, d) }); err != nil {
		t.Fatal(err)
	}
	for domain, want := range map[string]string{"a.example": "pl", "aa.example": "", "a.example.org": "ja"} {
		if got := restored.Languages().Of(domain); got != want {
			t.Errorf("%s has %q after a removal and a restore, want %q", domain, got, want)
		}
	}
}

func TestDomainLanguagesWaitForTheUpgrade(t *testing.T) {
	l := newLocal(t, 1, feature.DomainLanguage.Level()-1)
	l.must(AddDomain{"a.example", testTime}, SetText{languagesText, languageItem("a.example", "de")})
	if err := l.Languages().Set(t.Context(), "a.example", "fr"); !errors.Is(err, feature.DomainLanguage.Err()) {
		t.Errorf("got error %v", err)
	}
	l.must(RemoveDomain{"a.example"})
	if l.Languages().Of("a.example") != "de" {
		t.Error("the removal changed a text that older replicas keep")
	}
}
