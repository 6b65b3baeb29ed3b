package webmail

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"math"
	"mime"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

// A letter is one message of a mailbox that looks like somebody's.
type letter struct {
	folder  string // empty: INBOX
	from    string
	to      string // empty: ann@example.org
	subject string
	text    string
	ago     time.Duration
	seen    bool
	starred bool
	answers int    // how many letters before this one is the one that it answers; 0: none
	sample  string // a file of testdata to be shown instead of text
	more    string // parts beside the text, each with its delimiter in front
}

const (
	hour = time.Hour
	day  = 24 * hour
)

// letters are in no order of time; answers come behind what they answer.
var letters = []letter{
	{from: "Maya Lindqvist <maya@example.com>", subject: "Workshop in Ghent: who takes the night train?", ago: 3 * day, seen: true,
		text: "Hi all,\n\nthe workshop is on the 14th, and the night train from Copenhagen has six beds left. Who comes along? I would book on Friday.\n\nThe room is ours from nine. There is a projector, and coffee until somebody has drunk it.\n\n-- \nMaya Lindqvist\n"},
	{folder: "Sent", from: "Ann Bell <ann@example.org>", to: "Maya Lindqvist <maya@example.com>", subject: "Re: Workshop in Ghent: who takes the night train?", ago: 2*day + 5*hour, seen: true, answers: 1,
		text: "Count me in. A lower bed, if there is one.\n\n> the workshop is on the 14th, and the night train from Copenhagen has six beds left. Who comes along?\n\nAnn\n"},
	{from: "Yusuf Demir <yusuf@example.com>", subject: "Re: Workshop in Ghent: who takes the night train?", ago: 50 * time.Minute, answers: 1,
		text: "Me too. I have put the plan for both days into the file below; say what is missing.\n\nYusuf\n",
		more: file("application/pdf", "Plan for Ghent.pdf", strings.Repeat("plan ", 9000)) + file("image/png", "map.png", "PHOTO") + file("text/csv", "beds.csv", "name,bed\n")},
	{from: "Maya Lindqvist <maya@example.com>", subject: "Re: Workshop in Ghent: who takes the night train?", ago: 12 * time.Minute, answers: 1, text: "Booked: three beds, car 21. The tickets come by mail.\n\nMaya\n"},
	{from: "Brightleaf Coffee <hello@brightleaf.example>", subject: "New harvest is here ☕ 20% off until Sunday", ago: 2 * hour, sample: "newsletter.eml"},
	{from: "Northline Rail <tickets@northline.example>", subject: "Your ticket to Leeds", ago: 5 * hour, sample: "receipt.eml", seen: true, starred: true},
	{from: "Northline Rail <tickets@northline.example>", subject: "Re: Your ticket to Leeds", ago: 4*hour + 30*time.Minute, answers: 1, text: "Your train leaves from platform 4.\n"},
	{from: "鈴木 <suzuki@example.jp>", subject: "打ち合わせの件", ago: 20 * hour, text: "お世話になっております。\n\n打ち合わせの件、木曜日の14時でお願いいたします。場所は品川オフィスです。\n\n鈴木\n"},
	{from: "منى حداد <mona@example.com>", subject: "جدول الاجتماعات للأسبوع القادم", ago: 26 * hour, text: "مرحبا آن،\n\nأرسل لك جدول الاجتماعات للأسبوع القادم.\n\nمنى\n"},
	{from: "Ольга Соколова <olga@example.com>", subject: "Фотографии с дачи", ago: 30 * hour, seen: true, text: "Привет! Фотографии в приложении.\n", more: file("image/png", "яблоки.png", "PHOTO") + file("image/png", "сад.png", "PHOTO")},
	{from: "Tomás Ó Briain <tomas@example.org>", subject: "Planning for the second half of the year, with the figures that the board asked for in May and everything that was left open since", ago: 31 * hour, seen: true, starred: true,
		text: "Ann,\n\nhere is the second draft. Chapter 3 is yours.\n\nTomás\n", more: file("application/vnd.openxmlformats-officedocument.spreadsheetml.sheet", "Figures.xlsx", "x")},
	{from: "Tomás Ó Briain <tomas@example.org>", subject: "Review of the plan", ago: 4 * hour, text: "Ann, does Thursday suit you?\n", more: invite},
	{from: "Northline Bank <no-reply@bank.example>", subject: "Your statement for November is ready", ago: 2 * day, text: "Your statement for November is ready. Log in to read it.\n"},
	{from: "Priya Raman <priya@example.com>", subject: "Lunch?", ago: 90 * time.Minute, text: "Half past twelve at the usual place?\n"},
	{folder: "Sent", from: "Ann Bell <ann@example.org>", to: "Priya Raman <priya@example.com>", subject: "Re: Lunch?", ago: 80 * time.Minute, seen: true, answers: 1, text: "Yes!\n"},
	{from: "build@ci.example", subject: "[covey] Build #4,812 passed", ago: 3 * hour, seen: true, text: "All 2,114 tests passed in 6 min 12 s.\n"},
	{from: "Jonas Weber <jonas@example.de>", subject: "Keys for the cellar", ago: 100 * time.Minute, seen: true, text: "<p>Hi Ann,</p><p>the keys are with Mrs Novak on the second floor. She is in until <b>seven</b>.</p><p>Jonas</p>\n"},
	{folder: "Drafts", from: "Ann Bell <ann@example.org>", to: "Tomás Ó Briain <tomas@example.org>", subject: "Chapter 3", ago: hour, seen: true, text: "Tomás,\n\n"},
	{folder: "Junk", from: "PRIZE OFFICE <win@lottery.example>", subject: "You have WON!!!", ago: 7 * hour, text: "Send us your bank details.\n"},
}

// others fill the folder up, each several times.
var others = []letter{
	{from: "GitHub <notifications@github.example>", subject: "[project] Importer is slow for files above 2 GB (#881)", text: "jweber commented: It reads the whole file twice. The second time is for the sum, which the first could have made.\n"},
	{from: "Lena Hoffmann <lena@example.de>", subject: "Protokoll der Sitzung vom Dienstag", text: "Hallo zusammen,\n\nhier ist das Protokoll. Punkt 4 ist noch offen: Wer fragt den Vermieter?\n\nLena\n"},
	{from: "City Library <mail@library.example>", subject: "Two books are due on Friday", text: "“The Salt Road” and “Tide Tables 2026” can be renewed until Friday, 18:00, at the desk or by phone.\n"},
	{from: "Jonas Weber <jonas@example.de>", subject: "Kannst du kurz drüberschauen?", text: "Nur die erste Seite. Der Rest ist wie im letzten Jahr.\n"},
	{from: "The Weekly Digest <digest@news.example>", subject: "What happened this week: trams, tides and a very old cheese", text: "Lisbon gets its oldest tram back, a harbour learns to wait for the moon, and three museums argue about a wheel of Gruyère.\n"},
	{from: "Chloé Dubois <chloe@example.fr>", subject: "Réunion de jeudi : ordre du jour", text: "Bonjour Ann, le budget d’abord, puis les affiches. Une heure devrait suffire.\n"},
	{from: "Parcel Service <track@parcel.example>", subject: "Your parcel arrives tomorrow between 9:00 and 12:00", text: "It comes from Brightleaf Coffee and weighs 1.2 kg. Nobody at home? Choose a neighbour until midnight.\n"},
	{from: "Oluwaseun Adeyemi <seun@example.com>", subject: "Numbers for the report", text: "Visitors are up by a tenth, and the shop by a third. The table is in the shared folder.\n"},
	{from: "Heat & Home <office@heat.example>", subject: "Re: Offer for the new heat pump", text: "Dear Ms Bell, the outdoor unit fits beside the shed. We could start on 11 January and need two days.\n"},
	{from: "Northline Power <billing@power.example>", subject: "Invoice 2026-1107", text: "Your invoice for November is 61.40 €. It is taken from your account on the 28th.\n"},
	{from: "Νίκος Παππάς <nikos@example.gr>", subject: "Φωτογραφίες από τη Νάξο", text: "Καλημέρα! Τις ανέβασα όλες, διάλεξε όποιες θέλεις.\n"},
	{from: "Grace Okonkwo <grace@example.com>", subject: "Choir on Sunday: we start half an hour earlier", text: "The heating in the hall goes off at six. Bring the blue folder, and a scarf.\n"},
	{from: "Alpine Club <huts@alpine.example>", subject: "Your places in the hut are confirmed", text: "Two beds in the small room, from 14 to 16 February, with half board. The path from the valley takes three hours in snow.\n"},
	{from: "Hiroshi Tanaka <tanaka@example.jp>", subject: "来週の出張について", text: "火曜日の午後に到着します。駅から直接オフィスへ向かいます。\n"},
	{from: "Praxis Brandt <praxis@example.de>", subject: "Ihr Termin am 7. Januar um 10:15", text: "Bitte bringen Sie Ihre Karte mit, und die Bilder vom letzten Mal.\n"},
	{from: "Marta Nowak <marta@example.pl>", subject: "Przepis na pierniki", text: "Ciasto musi poleżeć dwa dni. Miodu daj trochę więcej niż jest w przepisie.\n"},
	{from: "Sam Whitlock <sam@example.com>", subject: "The boat", text: "I have looked at it with Ben. The hull is fine, the engine is not, and he would take 900 for both.\n"},
	{from: "Museum of the Coast <friends@museum.example>", subject: "An evening for friends: the new wing before it opens, with the architect and something to drink", text: "On Thursday, 14 January, at seven. There is room for eighty, so let us know if you come.\n"},
	{from: "Inês Carvalho <ines@example.pt>", subject: "Chaves do apartamento", text: "Ficam com a vizinha do segundo andar. O código do portão é o mesmo.\n"},
	{from: "Ben Carter <ben@example.com>", subject: "Saturday, 5-a-side: one short", text: "Do you know anybody who can stand in a goal?\n"},
}

func file(media, name, content string) string {
	if media != "image/png" {
		content = base64.StdEncoding.EncodeToString([]byte(content))
	}
	return "\r\n--part\r\nContent-Type: " + media + "\r\nContent-Disposition: " + mime.FormatMediaType("attachment", map[string]string{"filename": name}) +
		"\r\nContent-Transfer-Encoding: base64\r\n\r\n" + content
}

var invite = "\r\n--part\r\nContent-Type: text/calendar; method=REQUEST; charset=utf-8\r\n\r\nBEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:plan@example.org\r\nSUMMARY:Review of the plan\r\n" +
	"DTSTART:20261229T090000Z\r\nDTEND:20261229T103000Z\r\nLOCATION:Room 7\\, second floor\r\nDESCRIPTION:Join by video:\\nhttps://meet.example.org/j/881204417?pwd=" + strings.Repeat("ab3", 30) + "\r\nORGANIZER;CN=Tomás Ó Briain:mailto:tomas@example.org\r\n" +
	"ATTENDEE;CN=Ann Bell:mailto:ann@example.org\r\nATTENDEE;CN=Maya Lindqvist:mailto:maya@example.com\r\nRRULE:FREQ=WEEKLY;INTERVAL=2\r\nEND:VEVENT\r\nEND:VCALENDAR"

// write returns letter n of a list as it is stored.
func (l letter) write(t *testing.T, n int, now time.Time) string {
	t.Helper()
	to := l.to
	if to == "" {
		to = "Ann Bell <ann@example.org>"
	}
	head := fmt.Sprintf("From: %s\r\nTo: %s\r\nSubject: %s\r\nDate: %s\r\nMessage-ID: <%d@example.net>\r\n", people(l.from), people(to), mime.QEncoding.Encode("utf-8", l.subject), now.Add(-l.ago).Format(time.RFC1123Z), n)
	if l.answers > 0 {
		head += fmt.Sprintf("References: <%d@example.net>\r\n", n-l.answers)
	}
	if l.sample != "" {
		b, err := os.ReadFile("testdata/" + l.sample)
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(b), "MIME-Version")
		return head + "MIME-Version" + strings.ReplaceAll(strings.ReplaceAll(strings.ReplaceAll(rest, "\r\n", "\n"), "\n", "\r\n"), "RED", red(t))
	}
	media := "plain"
	if strings.HasPrefix(l.text, "<") {
		media = "html"
	}
	text := "Content-Type: text/" + media + "; charset=utf-8\r\n\r\n" + strings.ReplaceAll(l.text, "\n", "\r\n")
	if l.more == "" {
		return head + text
	}
	return head + "Content-Type: multipart/mixed; boundary=part\r\n\r\n--part\r\n" + text + strings.ReplaceAll(l.more, "PHOTO", photo(t, n)) + "\r\n--part--\r\n"
}

// photo is a picture of hills, others for each number.
func photo(t *testing.T, n int) string {
	t.Helper()
	const width, height = 480, 320
	img := image.NewRGBA(image.Rect(0, 0, width, height))
	for x := range width {
		for y := range height {
			c := color.RGBA{uint8(120 + y/3), uint8(160 + y/4), 215, 255}
			if dx, dy := x-330, y-70; dx*dx+dy*dy < 900 {
				c = color.RGBA{255, 236, 170, 255}
			}
			for hill := range 3 {
				top := 150 + 50*hill + int(28*math.Sin(float64(x+n*90+hill*170)/float64(70-9*hill)))
				if y > top {
					c = color.RGBA{uint8(96 - 26*hill), uint8(140 - 24*hill), uint8(110 - 28*hill), 255}
				}
			}
			img.SetRGBA(x, y, c)
		}
	}
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(b.Bytes())
}

// people encodes the name in front of an address.
func people(s string) string {
	name, addr, ok := strings.Cut(s, " <")
	if !ok {
		return s
	}
	return mime.QEncoding.Encode("utf-8", name) + " <" + addr
}

// fill puts letters into the mailbox that a connection has logged in to: those above, and others until fifty
// are unread.
func fill(t *testing.T, c *mailclient.Conn, now time.Time) {
	t.Helper()
	list := letters
	for i := range 90 {
		l := others[i%len(others)]
		l.ago, l.seen = time.Duration(34+i*11)*hour, i%9 > 4
		list = append(list, l)
	}
	order := make([]int, 0, len(list)) // oldest first, as they came
	for i := range list {
		at := len(order)
		for at > 0 && list[order[at-1]].ago < list[i].ago {
			at--
		}
		order = append(order[:at], append([]int{i}, order[at:]...)...)
	}
	for _, i := range order {
		l, flags, folder := list[i], "", list[i].folder
		if l.seen {
			flags += " \\Seen"
		}
		if l.starred {
			flags += " \\Flagged"
		}
		if folder == "" {
			folder = "INBOX"
		}
		at := fmt.Sprintf("%s (%s) \"%s\"", folder, strings.TrimSpace(flags), now.Add(-l.ago).Format("_2-Jan-2006 15:04:05 -0700"))
		if _, err := c.Append(at, l.write(t, i, now)); err != nil {
			t.Fatal(err)
		}
	}
}
