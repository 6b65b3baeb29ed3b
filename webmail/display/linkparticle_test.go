package display

import (
	"strings"
	"testing"
)

func TestLinksLeaveOutParticles(t *testing.T) {
	for text, want := range map[string]string{
		"https://x.example/2020년":          "https://x.example/2020년",
		"https://x.example/提案2の件?id=7":     "https://x.example/提案2の件?id=7",
		"https://x.example?q=JR東日本":        "https://x.example?q=JR東日本",
		"田中1@x.example":                    "田中1@x.example",
		"詳細はhttps://x.example/aをご覧ください。":   "https://x.example/a",
		"https://x.example/を見て":            "https://x.example/",
		"https://x.example에서":              "https://x.example",
		"連絡はa@x.exampleまで":                 "a@x.example",
		"a@x.example로":                     "a@x.example",
		"https://x.example/wiki/2020年の東京2": "https://x.example/wiki/2020年の東京2",
	} {
		if got := LinkRich("<div>"+text+"</div>", 1000); !strings.Contains(got, ">"+want+"</a>") {
			t.Errorf("%s: got %s", text, got)
		}
	}
}
