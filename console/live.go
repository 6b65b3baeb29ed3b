package console

import (
	"bytes"
	"fmt"
)

// A live page has parts that assets/live.js keeps up to date. Each is a template "part-NAME" inside an
// element whose data-live attribute is the URL of the page with part=NAME.

// wantsPart reports whether the request is for one part of a live page.
func (v *request) wantsPart(name string) bool { return v.field("part") == name }

// showLive is like show, but renders only the requested part, if there is one. That does not consume
// the notice, which is meant for the next whole page.
func (v *request) showLive(name, title string, page any) error {
	part := v.field("part")
	if part == "" {
		return v.show(name, title, page)
	}
	templates, err := v.s.renderer.pages[name]()
	if err != nil {
		return err
	}
	t := templates.Lookup("part-" + part)
	if t == nil {
		return errNoPage
	}
	var b bytes.Buffer
	if err := t.Execute(&b, view{Page: page, request: v}); err != nil {
		return fmt.Errorf("render %s of %s: %w", part, name, err)
	}
	v.setHeaders("text/html; charset=utf-8")
	_, _ = v.w.Write(b.Bytes()) // the browser may have disconnected
	return nil
}
