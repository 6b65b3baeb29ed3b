package display

import (
	"strings"
	"testing"
)

func TestThemeOfMessage(t *testing.T) {
	for html, want := range map[string]string{
		`<p>Yes.</p><blockquote style="border-left:1px solid #ccc">No?</blockquote>`:                  themeStyle,
		`<p style="color:inherit;background:transparent">color:red`:                                   themeStyle,
		`<div style="color: rgb(0, 0, 0); background-color:#FFF">x`:                                   neutralStyle,
		`<font color="#888888">x</font><p style="color:windowtext !important">`:                       neutralStyle,
		`<style>a:link, span.MsoHyperlink{color:#0563C1}</style><body link=blue><a style=color:blue>`: neutralStyle,
		`<p style="color:#c00">x`:                                          "",
		`<font color=red>x`:                                                "",
		`<body text=navy>x`:                                                "",
		`<table bgcolor=#eeeeee><td>x`:                                     "",
		`<a style="background:#06c;color:#fff">x`:                          "",
		`<style>@media screen{.a{color:red}}</style>x`:                     "",
		`<p style="background-image:linear-gradient(red,blue)">`:           "",
		`<style>@media(prefers-color-scheme:dark){p{color:#fff}}</style>x`: "",
	} {
		body, r := frame(t, parse(t, "Content-Type: text/html\n\n"+html+"\n"), Options{Dark: IfUncolored})
		_, added, _ := strings.Cut(body, "\n")
		_, got, _ := strings.Cut(added, "<style>@media(prefers-color-scheme:dark){")
		if got = strings.TrimSuffix(got, "}</style>"); got != want || r.FollowsTheme() != (want != "") {
			t.Errorf("%s: FollowsTheme is %v, and the document is %s", html, r.FollowsTheme(), body)
		}
	}
}

func FuzzColors(f *testing.F) {
	f.Add("a:link{color:#abc}p{background:rgb(255, 255,255)!important}")
	f.Fuzz(func(t *testing.T, css string) {
		if sheetColors(css+"}p{color:red}") != colored {
			t.Errorf("%q hides a later color", css)
		}
		if rgb, ok := parseRGB(css); ok && max(rgb[0], rgb[1], rgb[2]) > 255 {
			t.Errorf("%q is %v", css, rgb)
		}
	})
}
