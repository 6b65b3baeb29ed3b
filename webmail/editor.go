package webmail

import "github.com/covey-mail/covey/internal/i18n"

// editorScripts returns the scripts of the formatting editor, in the order in which they must run.
func editorScripts() []string {
	return []string{"richtext.js", "editor.js", "pastesource.js", "pastehidden.js", "pastelist.js", "pastesymbol.js", "pasteformat.js", "pastehtml.js", "paste.js"}
}

// A textColor is a choice in the formatting editor.
type textColor struct {
	Name  i18n.Text
	Value string
}

// textColors returns colors that have a contrast of at least 4.5 on white.
func textColors() []textColor {
	return []textColor{
		{i18n.Text("Gray"), "#6b7075"},
		{i18n.Text("Red"), "#c5221f"},
		{i18n.Text("Orange"), "#b45309"},
		{i18n.Text("Green"), "#137333"},
		{i18n.Text("Blue"), "#1a56c4"},
		{i18n.Text("Purple"), "#7b1fa2"},
	}
}
