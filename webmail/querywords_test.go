package webmail

import (
	"net/url"
	"strings"
	"testing"
)

func TestSearchFindsVisibleWords(t *testing.T) {
	s := newSearchSite(t)
	s.keep("INBOX", `From: Siobhán O’Neill <so@example.net>
Subject: Wanted A–Z
Content-Type: multipart/mixed; boundary=b

--b
Content-Type: text/html; charset=utf-8

<p>l&rsquo;été D'Arcy Liefer&shy;schein AB&#8209;17 blue &zwnj; sky 予算の報告 مُحَمَّد علي
--b
Content-Type: application/pdf; name="Q1–Q2 d’été.pdf"

x
--b--
`)
	s.keep("INBOX", "Subject: Other\n\nsky blue\n")
	for query, marked := range map[string]string{
		"l'ete": "l’été", "d’arcy": "D&#39;Arcy", "lieferschein": "Lieferschein", "ab-17": "AB\u201117",
		"محمد": "مُحَمَّد", "علی": "علي", "予算\u3000報告": "報告", "from:o'neill": "O’Neill", "subject:a-z": "A–Z",
		"ab-17\u00a0OR\u2003absent": "AB\u201117", "sky\u3000-other": "sky", "subject:„wanted a-z“": "Wanted A–Z",
		"lieferschein -\u200b": "Lieferschein",
	} {
		s.shows("/search?q="+url.QueryEscape(query), "<mark>"+marked+"</mark>", "-Other")
	}
	s.keep("INBOX", "Subject: Long\n\n"+strings.Repeat("filler ", 99)+"Gut\u00adschein\n") // beyond the stored preview
	s.shows("/search?q=gutschein", "<mark>Gut\u00adschein</mark>")
	s.shows("/search?q="+url.QueryEscape(`filename:"q1-q2 d'ete"`), "Wanted", "-Other")
	for _, phrase := range []string{"“blue sky”", "„blue sky“", "«\u202fblue sky\u202f»", "»blue sky«", "「blue sky」", "『blue sky』", "‘blue sky’", "‚blue sky‘", `"blue sky”`} {
		s.shows("/search?q="+url.QueryEscape(phrase), "<mark>blue sky</mark>", "-Other")
	}
}
