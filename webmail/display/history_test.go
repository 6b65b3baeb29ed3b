package display

import (
	"strings"
	"testing"

	"golang.org/x/net/html"
)

const (
	replyHeader = "From: Bea Lind <bea@example.org>\nSubject: RE: Boat trip\nIn-Reply-To: <1@example.net>\n"
	outlook     = "From: Ann Roe <ann@example.net>\nSent: Monday, May 3, 2021 9:14 AM\nTo: Bea Lind <bea@example.org>\nSubject: Boat trip\n\n"
	wrote       = "On Mon, 3 May 2021 at 09:14, Ann Roe <ann@example.net> wrote:\n"
	questions   = "> Hi Bea,\n>\n> Can you come?\n> We leave at nine.\n> Bring a coat.\n> It may rain.\n> Ann\n"
	footer      = "_______________________________________________\nSailing mailing list\nhttps://lists.example.net/listinfo/sailing\n"
)

// opened returns the page of a message as a tree, as a browser builds it.
func opened(t testing.TB, text string) *html.Node {
	t.Helper()
	m := parse(t, text)
	var out strings.Builder
	if _, err := Frame(&out, Choose(m.sum, Want{}), m.src, Options{}); err != nil {
		t.Fatal(err)
	}
	tree, err := html.Parse(strings.NewReader(out.String()))
	if err != nil {
		t.Skip(err) // more than 512 open elements
	}
	return tree
}

// foldedText returns the text in the closed quotes of a tree.
func foldedText(tree *html.Node) string {
	var out strings.Builder
	for n := range tree.Descendants() {
		if n.Type != html.TextNode || n.Parent.Data == "summary" {
			continue
		}
		for a := range n.Ancestors() {
			if a.Data == "details" && len(a.Attr) == 1 {
				out.WriteString(n.Data)
				break
			}
		}
	}
	return out.String()
}

// checkFold checks that exactly the text between « and » is collapsed.
func checkFold(t *testing.T, what, header, body string) {
	t.Helper()
	_, want, _ := strings.Cut(body, "«")
	want, _, _ = strings.Cut(want, "»")
	if strings.Contains(header, "text/html") {
		want = TextOf(strings.NewReplacer("blockquote", "div", "<hr>", "").Replace(want))
	}
	got := foldedText(opened(t, header+"\n"+strings.NewReplacer("«", "", "»", "").Replace(body)))
	compact := func(s string) string { return strings.Join(strings.Fields(strings.ReplaceAll(s, ">", "")), "") }
	if compact(got) != compact(want) {
		t.Errorf("%s:\n got %q\nwant %q", what, got, want)
	}
}

func TestTextHistoryIsCollapsed(t *testing.T) {
	for what, body := range map[string]string{
		"list footer":          "Yes, I can.\n\n" + wrote + "«" + questions + "»" + footer,
		"short quote, footer":  "Yes, I can.\n\n«> Can you come?\n»\n" + footer,
		"disclaimer":           "Yes, I can.\n\n" + wrote + "«" + questions + "»\nThis message is confidential.\n",
		"name below":           "Yes, I can.\n\n" + wrote + "«" + questions + "»\nBest,\nBea\n",
		"rest after an answer": wrote + "> Can you come?\n\nYes.\n\n«> We leave at nine.\n»" + footer,
		"Outlook":              "Yes, I can.\n\nBea\n\n«" + outlook + "Can you come?\n\nAnn\n»",
		"Outlook, rule":        "Yes, I can.\n«________________________________\n" + outlook + "Can you come?\n»",
		"Outlook, title":       "Yes, I can.\n\n«-----Original Message-----\n" + outlook + "Can you come?\n»" + footer,
		"Outlook, signature":   "Yes, I can.\n\n«" + outlook + "Can you come?\n-- \nAnn\n»-- \nBea Lind\n",
		"Outlook, old quotes":  "Yes, I can.\n\n«" + outlook + wrote + "> When?\n\nAt nine. Can you come?\n»",
		"Outlook, old answers": "Yes, I can.\n\n«" + outlook + "Can you come?\n\n" + outlook + "Is it far?\n[Bea] No.\nBea\n»",
		"Outlook, greeting":    "Yes, I can.\n\n«" + outlook + "Bea\n\nCan you come?\n»",
		"wrapped sender":       "Yes, I can.\n\n«From: sailing@example.net On Behalf Of\nAnn Roe\nSent: 3 May 2021\nTo: Bea\nSubject: Hi\n\nCan you come?\n»",
		"Outlook Express":      "Yes, I can.\n\n----- Original Message -----\n" + outlook + "«" + questions + "»\nBea\n",
		"German":               "Ja, gern.\n\n«Von: Ann Roe\nGesendet: Montag, 3. Mai 2021 09:14\nAn: Bea Lind\nBetreff: Boot\n\nKommst du?\n»",
		"French":               "Oui.\n\n«De\u00a0: Ann Roe\nEnvoyé\u00a0: lundi 3 mai 2021 09:14\nÀ\u00a0: Bea Lind\nObjet\u00a0: Bateau\n\nTu viens ?\n»",
		"Chinese":              "可以。\n\n«发件人：Ann Roe\n发送时间：2021年5月3日 9:14\n收件人：Bea Lind\n主题：船\n\n你来吗？\n»",
		"unlisted language":    "Taip.\n\n«Nuo: Ann Roe <ann@example.net>\nIšsiųsta: 2021 m. gegužės 3 d.\nKam: Bea Lind\nTema: Boat trip\n\nAr ateisi?\n»",
	} {
		checkFold(t, what, replyHeader, body)
	}
}

func TestNewTextStaysVisible(t *testing.T) {
	const history = outlook + "Hi Bea,\n\nCan you come?\n"
	for what, body := range map[string]string{
		"answer below":              wrote + questions + "\nYes, I can.\n" + footer,
		"greeting, answer below":    "Hi Ann,\n\n" + wrote + questions + "\nYes, I can.\n",
		"answers between":           "Thanks for asking.\n\n" + wrote + "> When?\n\nAt nine.\n\n" + questions + "\nYes, I can.\n",
		"answer to a short quote":   "Thanks for asking.\n\n" + wrote + "> Can you come?\n\nYes, I can.\n",
		"pasted log":                "It fails like this.\n\n" + questions + "\nAny idea?\n",
		"pasted header":             "This one was spam.\n\nReceived: by mx.example.net\nFrom: x@example.net\nTo: Bea\nSubject: Win\n\nWhy did it pass?\n",
		"patch":                     "Try this.\n\nFrom: Bea Lind\nDate: Mon, 3 May 2021\nSubject: [PATCH] Fix the pump\n\n+ pump.Start()\n",
		"itinerary":                 "Here it is.\n\nFrom: Kiel\nTo: Oslo\n\nWe take the night ferry.\n",
		"answer below Outlook":      history + "\nYes, I can.\n",
		"greeting above Outlook":    "Hello Ann\n\n" + history + "\nYes, I can.\n",
		"announced":                 "Please see my comments\nbelow.\n\n" + history + "Yes, I can.\n",
		"announced as inline":       "Inline.\n\n" + history + "Yes, I can.\n",
		"announced with a color":    "Mine are in red.\n\n" + history + "Yes, I can.\n",
		"announced in German":       "Meine Antworten stehen unten.\n\n" + history + "Ja.\n",
		"announced in Japanese":     "インラインで回答します。\n\n" + history + "はい。\n",
		"announced in quoted lines": "Answers below.\n\n" + wrote + questions + "> Yes, I can.\n",
		"tagged with a name":        "Thanks for asking.\n\n" + history + "[Bea] Yes, I can.\n",
		"tagged with initials":      "Thanks for asking.\n\n" + history + "BL> Yes, I can.\n",
		"tagged after one line":     "Thanks for asking.\n\n" + outlook + "Can you come?\nBea: Yes, I can.\n",
		"signed":                    "Thanks for asking.\n\n" + history + "\nYes, I can.\n\nBea\n",
		"marks below Outlook":       "Thanks for asking.\n\n" + outlook + "> Can you come?\n\nYes, I can.\n",
		"forward in a reply":        "Look at this.\n\n---------- Forwarded message ---------\n" + outlook + "Can you come?\n\n> When?\n",
		"quoted forward":            "Look at this.\n\n> Begin forwarded message:\n" + questions,
	} {
		checkFold(t, what, replyHeader, body)
	}
	for _, subject := range []string{"FW: Boat trip", "[sailing] [EXT] Fwd: Boat trip", "WG: Boot", "転送: 船"} {
		header := "Subject: " + subject + "\nIn-Reply-To: <1@example.net>\n"
		checkFold(t, subject, header, "Look at this.\n\n"+history)
		checkFold(t, subject, header, "Look at this.\n\n"+questions)
	}
	checkFold(t, "digest", "Subject: Sailing Digest, Vol 3\n", "Today's topics are boats.\n\n"+history)
}

func TestHTMLHistory(t *testing.T) {
	const (
		header = `<b>From:</b> Ann Roe<br><b>Sent:</b> Monday, May 3, 2021<br><b>To:</b> Bea Lind<br><b>Subject:</b> Boat trip`
		long   = `Hi Bea,<br>Can you come?<br>We leave at nine.<br>Bring a coat.<br>It may rain.<br>Ann`
		gmail  = `<div class="gmail_quote"><div class="gmail_attr">On Mon, Ann wrote:<br></div><blockquote class="gmail_quote">` + long + `</blockquote>`
		rule   = `_______________________________________________<br>Sailing mailing list`
		blue   = `<p><span style="font-size:11pt;color:#1F497D">`
	)
	for what, body := range map[string]string{
		"signature below":        `<div>Yes, I can.</div>«` + gmail + `</div>»<br><span>-- </span><br><div class="gmail_signature">Bea</div>`,
		"footer in the div":      `<div>Yes, I can.</div>«` + gmail + `»` + rule + `</div>`,
		"disclaimer":             `<div>Yes, I can.</div>«` + gmail + `</div>»<p>This message is confidential.</p>`,
		"unmarked blockquote":    `<p>Yes, I can.</p><p>On 3 May, Ann wrote:</p>«<blockquote>Can you come?</blockquote>»`,
		"header without a style": `<p>Yes, I can.</p>«<div><p>` + header + `</p></div><p>Can you come?</p>»`,
		"header after a break":   `<div><font>Yes, I can.<br><br>«` + header + `</font></div><p>Can you come?</p>»`,
		"header and footer":      `<p>Yes, I can.</p>«<div><p>` + header + `</p><p>Can you come?</p></div>»<div>` + rule + `</div>`,
		"footer in a table":      `<p>Yes, I can.</p>«<p>` + header + `</p><table><tr><td><p>Can you come?</p>»<p>` + rule + `</p></td></tr></table>`,
		"history in a cell":      `<table><tr><td>Yes, I can.</td></tr><tr><td>«<p>` + header + `</p>Can you come?»</td></tr></table>Bye.`,
		"both write in blue":     blue + `Yes, I can.</span></p>«<p>` + header + `</p>` + blue + `Can you come?</span></p>»`,

		"answer in the author's color": blue + `Thanks for asking.</span></p><p>` + header + `</p><p>Can you come?</p>` + blue + `Yes.</span></p>`,
		"announced answer":             `<p>See my answers below.</p><div id="divRplyFwdMsg">` + header + `</div><p>Can you come? Yes.</p>`,
		"tagged answer":                `<p>Thanks for asking.</p><div id="divRplyFwdMsg">` + header + `</div><p>Can you come?</p><p><b><i>[Bea] </i></b>Yes.</p>`,
		"answer below a greeting":      `<div>Hi Ann,</div>` + gmail + `<div>Yes, I can.</div></div>`,
		"answer with the attribution":  `<div class="moz-cite-prefix">Yes, I can.<br><br>On 3 May, Ann wrote:<br></div>«<blockquote type="cite">Can you come?</blockquote>»`,
		"indent":                       `<p>The plan is this.</p><blockquote style="border:none">` + long + `</blockquote>`,
		"answer after an open div":     `<p>Thanks.</p><blockquote type="cite"><div>Can you come?</blockquote>Yes, I can.`,
		"answer after an open quote":   `<p>Thanks.</p><div><blockquote type="cite">Can you come?</div>Yes, I can.`,
	} {
		checkFold(t, what, replyHeader+"Content-Type: text/html; charset=utf-8\n", body)
	}
}

// The text before a quote is never collapsed, whatever follows it.
func FuzzHistory(f *testing.F) {
	f.Add(outlook + "Can you come?\n[Bea] Yes.\n" + footer)
	f.Add(wrote + questions + "-- \nBea")
	f.Add(`<table><td><div id=appendonsend></div><b>From: a<br>Sent: b<br>To: c</table><blockquote type=cite><p>x</blockquote>________`)
	f.Add(strings.Repeat("<b><blockquote type=cite>x", 600))
	f.Fuzz(func(t *testing.T, body string) {
		const own = "Quite so, my friend."
		for _, media := range []string{"text/plain", "text/html"} {
			got := foldedText(opened(t, replyHeader+"Content-Type: "+media+"\n\n"+own+"\n<br>\n"+body))
			if strings.Contains(got, own) && !strings.Contains(body, own) {
				t.Errorf("%s: collapsed %q", media, got)
			}
		}
	})
}

func TestFieldsThatAreNoHeaderStayVisible(t *testing.T) {
	for what, body := range map[string]string{
		"journey": "I booked this train:\n\nFrom: London\nTo: Paris\nDate: 3 May, 9:14\n\nPlease pay 120 EUR by Friday.\n",
		"ticket":  "Here it is:\n\nFrom: London\nTo: Paris\nDate: 03.05.2027\nContact: help@rail.example\n\nPlease print it.\n",
		"booking": "Rezerwacja jest gotowa.\n\nOd: 3 maja\nDo: 7 maja\nCena: 900 zl\n\nProsimy o zaliczkę.\n",
		"draft":   "Please use this:\n\nFrom: noreply@example.org\nTo: all customers\nSubject: Sale 2027\n\nAnd do not send it before Monday.\n",
	} {
		checkFold(t, what, replyHeader, body)
	}
}
