package display

import (
	"net/url"
	"regexp"
	"testing"
)

// A browser scales a placeholder by its own proportions, so one of unknown height must have none.
func TestBlockedImageHeight(t *testing.T) {
	size := regexp.MustCompile(`width='(\d+)' height='(\d+)'`)
	for attributes, want := range map[string]string{
		`width=600`:                                "1x0",
		`width="100%" alt=" "`:                     "1x0",
		`width=600 height=auto`:                    "1x0",
		`style="width:600px;height:auto"`:          "1x0",
		`class=hero`:                               "1x0",
		`width=600 height=200 style="height:auto"`: "600x200",
	} {
		out, _ := clean(t, `<img src="https://shop.example/a.png" `+attributes+`>`, Options{})
		src, err := url.PathUnescape(regexp.MustCompile(`src="[^"]*`).FindString(out))
		if m := size.FindStringSubmatch(src); err != nil || m == nil || m[1]+"x"+m[2] != want {
			t.Errorf("%s: got %s, want %s", attributes, out, want)
		}
	}
}
