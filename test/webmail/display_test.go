package webmail

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/webmail/display"
)

// A reader shows mail as a webmail does: a page with the mail in a frame.
type reader struct {
	*httptest.Server
	mails   []string // one frame each
	options display.Options
	bare    bool // the mail's HTML as it came
	open    bool // without policy and sandbox
}

func newReader(t *testing.T) *reader {
	t.Helper()
	r := new(reader)
	r.Server = httptest.NewServer(r)
	t.Cleanup(r.Close)
	return r
}

// fit is the page's part of display.Options.Measure.
const fit = `addEventListener("message",e=>{const f=document.querySelector("iframe");` +
	`if(e.source===f.contentWindow&&e.data.height>0)f.style.height=Math.min(e.data.height,20000)+"px"})`

const style = "body{margin:0}iframe{display:block;border:0;width:100%;height:600px}iframe:not(:only-of-type){float:left;width:100px;height:80px}"

// ServeHTTP implements http.Handler.
func (r *reader) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	switch req.URL.Path {
	case "/":
		sandbox := ""
		if !r.open {
			display.Page(w.Header())
			sandbox = `sandbox="` + display.Sandbox(r.options) + `"`
		}
		io.WriteString(w, `<!doctype html><title>Mail</title><link rel=stylesheet href="/style"><script src="/script"></script>`)
		for i := range r.mails {
			fmt.Fprintf(w, `<iframe src="/frame?n=%d" %s></iframe>`, i, sandbox)
		}
	case "/style":
		w.Header().Set("Content-Type", "text/css")
		io.WriteString(w, style)
	case "/script":
		w.Header().Set("Content-Type", "text/javascript")
		io.WriteString(w, fit)
	case "/frame":
		n, err := strconv.Atoi(req.FormValue("n"))
		if err == nil {
			err = r.frame(w, r.mails[n])
		}
		if err != nil {
			panic(err)
		}
	default:
		http.NotFound(w, req)
	}
}

func (r *reader) frame(w http.ResponseWriter, mail string) error {
	if !r.open {
		display.Policy(w.Header(), r.options)
	}
	if r.bare {
		w.Header().Set("Content-Type", "text/html")
		_, err := io.WriteString(w, mail)
		return err
	}
	sum, err := message.Parse(strings.NewReader(mail))
	if err != nil {
		return err
	}
	src := message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(mail), nil }}
	_, err = display.Frame(w, display.Choose(sum, display.Want{}), src, r.options)
	return err
}

// A listener notes who comes, and has nothing for anybody.
type listener struct {
	net.Listener
	mu   sync.Mutex
	seen map[string]bool // the paths asked for, "" for a connection; guarded by mu
}

func listen(t *testing.T) *listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &listener{Listener: l, seen: make(map[string]bool)}
	server := &http.Server{Handler: s, ConnState: func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.note("")
		}
	}}
	var done sync.WaitGroup
	done.Go(func() { server.Serve(l) })
	t.Cleanup(func() {
		server.Close()
		done.Wait()
	})
	return s
}

func (l *listener) note(path string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[path] = true
}

// ServeHTTP implements http.Handler.
func (l *listener) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	l.note(strings.TrimPrefix(req.URL.Path, "/"))
	w.Header().Set("Access-Control-Allow-Origin", "*")
	http.NotFound(w, req)
}

// take returns what was asked for since the last time.
func (l *listener) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	seen := slices.Sorted(maps.Keys(l.seen))
	clear(l.seen)
	return seen
}

// traps are what mail fetches with, or runs, or sends. LURE is the URL of a listener. Some work in browsers of
// other times alone.
var traps = map[string]string{
	"img":               `<img src="LURE">`,
	"srcset":            `<img srcset="LURE 1x"><picture><source srcset="LURE"><img></picture>`,
	"image":             `<image src="LURE">`,
	"var":               `<style>:root{--u:url(LURE)}p{background:var(--u)}</style><p>x`,
	"var in style":      `<p style="--u:url(LURE);background-image:var(--u)">x`,
	"image()":           `<p style="background-image:image('LURE')">x`,
	"image-set":         `<p style="background-image:image-set('LURE' 1x);background-image:-webkit-image-set(url(LURE) 1x)">x`,
	"cross-fade":        `<p style="background-image:-webkit-cross-fade(url(LURE),url(LURE),50%)">x`,
	"unclosed url":      `<p style="background:url(LURE">x`,
	"escaped url":       `<p style="background:u\72l(LURE)">x`,
	"escaped in sheet":  `<style>p{background:\75\72\6c("LURE")}</style><p>x`,
	"import":            `<style>@import "LURE";</style>`,
	"import url":        `<style>@import url(LURE);</style>`,
	"import, escaped":   `<style>@\69mport 'LURE';</style>`,
	"font":              `<style>@font-face{font-family:z;src:url(LURE)}p{font-family:z}</style><p>x`,
	"comment and brace": `<style>a{color:red/*}*/}p{background:url(LURE)}/*{*/</style><p>x`,
	"background":        `<table background="LURE"><td background="LURE">x</table><body background="LURE">`,
	"closing quote":     `<p style='background:url("x");background:url(LURE)'>x<table background='x" style="background:url(LURE)'><td>x</table>`,
	"list, content":     `<style>li{list-style-image:url(LURE)}p::before{content:url(LURE)}</style><li>x<p>x`,
	"border, mask":      `<p style="border:9px solid;border-image:url(LURE) 9;mask-image:url(LURE);-webkit-mask-image:url(LURE)">x`,
	"sheet":             `<link rel=stylesheet href="LURE">`,
	"preload":           `<link rel=preload as=image href="LURE"><link rel=modulepreload href="LURE">`,
	"prefetch":          `<link rel=prefetch href="LURE">`,
	"preconnect":        `<link rel=preconnect href="LURE">`,
	"icon":              `<link rel=icon href="LURE">`,
	"refresh":           `<meta http-equiv=refresh content="0;url=LURE">`,
	"base":              `<base href="LURE"><img src="x.png">`,
	"iframe":            `<iframe src="LURE"></iframe><iframe srcdoc="<img src='LURE'>"></iframe>`,
	"object":            `<object data="LURE"></object><embed src="LURE">`,
	"film":              `<video src="LURE" poster="LURE" autoplay></video><audio src="LURE" autoplay></audio>`,
	"input":             `<input type=image src="LURE">`,
	"svg image":         `<svg><image href="LURE" width=9 height=9 /></svg>`,
	"svg feImage":       `<svg width=9 height=9><filter id=f><feImage href="LURE"/></filter><rect width=9 height=9 filter="url(#f)"/></svg>`,
	"svg use":           `<svg><use href="LURE#x"/></svg>`,
	"svg style":         `<svg><style>@import 'LURE';</style></svg>`,
	"svg animate":       `<svg><image width=9 height=9><animate attributeName=href values="LURE" dur=1s fill=freeze /></image><image width=9 height=9><set attributeName=href to="LURE"/></image></svg>`,
	"svg animate style": `<svg><rect width=9 height=9><animate attributeName=style by="fill:url(LURE)" to="fill:url(LURE)"/></rect></svg>`,
	"shadow root":       `<div><template shadowrootmode=open><img src="LURE"></template></div>`,
	"noscript":          `<noscript><p title="</noscript><img src='LURE'>"></noscript>`,
	"math":              `<math><mtext><table><mglyph><style><!--</style><img title="--&gt;&lt;img src='LURE'&gt;"></math>`,
	"script":            `<script>fetch("LURE")</script><script src="LURE"></script>`,
	"handler":           `<img src=x onerror="fetch('LURE')"><body onload="fetch('LURE')"><details open ontoggle="fetch('LURE')">`,
	"form":              `<form action="LURE"><input name=x value=y autofocus style="position:fixed;inset:0"></form>`,
	"button":            `<form><button formaction="LURE" style="position:fixed;inset:0">x</button></form>`,
	"javascript:":       `<a href="java&#9;script:fetch('LURE')" style="position:fixed;inset:0">x</a>`,
	"data:text/html":    `<a href="data:text/html,<script>fetch('LURE')</script>" style="position:fixed;inset:0">x</a>`,
	"ping":              `<a href="#x" ping="LURE" style="position:fixed;inset:0">x</a>`,
}

// spring opens a page with the traps of those names, one frame each, clicks into those that wait for it and
// presses Enter. It returns which ones the listener heard of.
func spring(t *testing.T, ctx context.Context, r *reader, l *listener, names []string) []string {
	t.Helper()
	r.mails = nil
	var steps []chromedp.Action[chromedp.Void]
	for i, name := range names {
		mail := strings.ReplaceAll(traps[name], "LURE", "http://"+l.Addr().String()+"/"+url.PathEscape(name))
		if !r.bare {
			mail = "Content-Type: text/html\r\n\r\n" + mail
		}
		r.mails = append(r.mails, mail)
		if strings.Contains(mail, "inset:0") {
			steps = append(steps, chromedp.MouseClickXY(float64(i%10*100+50), float64(i/10*80+40)), chromedp.KeyEvent("\r"))
		}
	}
	// What the frames began before is under way when frames of the page were drawn, and requests that were
	// made then have been answered.
	settle := chromedp.Evaluate[chromedp.Void](`fetch("/style").then(()=>fetch("/script"))`, chromedp.EvalAwaitPromise)
	do(t, ctx, chromedp.EmulateViewport(1000, 800), chromedp.Navigate(r.URL), drawn, settle)
	do(t, ctx, steps...)
	do(t, ctx, drawn, settle)
	return l.take()
}

// TestTraps: neither the policy nor what is kept of HTML lets anything out, each by itself.
func TestTraps(t *testing.T) {
	ctx := browser(t, oneProcess...)
	r, l := newReader(t), listen(t)
	names := slices.Sorted(maps.Keys(traps))
	for _, tt := range []struct {
		what       string
		bare, open bool
	}{
		{"as mail is shown", false, false},
		{"without the policy", false, true},
		{"with the policy alone", true, false},
	} {
		r.bare, r.open = tt.bare, tt.open
		seen := spring(t, ctx, r, l, names)
		if tt.bare { // no policy has a word for connections without a request
			seen = slices.DeleteFunc(seen, func(path string) bool { return path == "" })
		}
		if len(seen) > 0 {
			t.Errorf("%s: somebody came for %q", tt.what, seen)
		}
	}
	r.bare, r.open = true, true
	seen := spring(t, ctx, r, l, names)
	t.Logf("without any protection %d of %d traps work: %q", len(seen), len(names), seen)
	if len(seen) < len(names)/2 {
		t.Error("that is too few to believe the others")
	}
}

// TestLink: a link opens a tab of its own, which is in no sandbox and does not know where it was opened.
func TestLink(t *testing.T) {
	ctx := browser(t, oneProcess...)
	heard := make(chan string, 100)
	landing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case "/landing":
			heard <- "referrer " + req.Referer()
			w.Header().Set("Content-Type", "text/html")
			io.WriteString(w, `<script>localStorage.x=1;fetch("/opener?"+(opener===null?"none":"there"))</script>`)
		case "/opener":
			heard <- "opener " + req.URL.RawQuery
		}
	}))
	t.Cleanup(landing.Close)
	r := newReader(t)
	r.mails = []string{"Content-Type: text/html\r\n\r\n<a href=\"" + landing.URL + "/landing\" style=\"position:fixed;top:0;left:0;width:300px;height:300px\">x</a>"}
	do(t, ctx, chromedp.Navigate(r.URL), drawn, chromedp.MouseClickXY(100, 100))
	for missing := []string{"referrer ", "opener none"}; len(missing) > 0; {
		select {
		case got := <-heard:
			if got != "referrer " && got != "opener none" {
				t.Errorf("the page says %q", got)
			}
			missing = slices.DeleteFunc(missing, func(s string) bool { return s == got })
		case <-ctx.Done():
			t.Fatalf("nothing said %q", missing)
		}
	}
}

// red is a picture of 100 by 100 pixels.
func red(t *testing.T) string {
	t.Helper()
	img := image.NewRGBA(image.Rect(0, 0, 100, 100))
	for i := range img.Pix {
		img.Pix[i] = []byte{200, 0, 0, 255}[i%4]
	}
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(b.Bytes())
}

// TestInlinePicture: a picture of the message shows under the frame's policy.
func TestInlinePicture(t *testing.T) {
	ctx := browser(t)
	r := newReader(t)
	r.options.Measure = true // else the test's own scripts do not run, either
	r.mails = []string{"Content-Type: multipart/related; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n<body style=\"margin:0\"><img src=\"cid:red@x\">\r\n" +
		"--b\r\nContent-Type: image/png\r\nContent-ID: <red@x>\r\nContent-Transfer-Encoding: base64\r\n\r\n" + red(t) + "\r\n--b--\r\n"}
	do(t, ctx, chromedp.Navigate(r.URL+"/frame?n=0"))
	img := picture(t, ctx, "inline-picture")
	if got := color.RGBAModel.Convert(img.At(50, 50)); got != (color.RGBA{200, 0, 0, 255}) {
		t.Errorf("the picture's middle is %v", got)
	}
}

// TestLooks: real-looking mail fits a phone and a screen, and the frame is as high as the mail.
func TestLooks(t *testing.T) {
	ctx := browser(t)
	r := newReader(t)
	r.options.Measure = true
	samples, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, sample := range samples {
		if sample.IsDir() {
			continue
		}
		b, err := os.ReadFile("testdata/" + sample.Name())
		if err != nil {
			t.Fatal(err)
		}
		r.mails = []string{strings.ReplaceAll(string(b), "RED", red(t))}
		for _, width := range []int64{360, 1000} {
			name := fmt.Sprintf("%s-%d", strings.TrimSuffix(sample.Name(), ".eml"), width)
			// A frame is a process of its own, and a picture of its page may come before it has drawn. So the
			// picture is one of the document by itself.
			do(t, ctx, chromedp.EmulateViewport(width, 700), chromedp.Navigate(r.URL),
				chromedp.Poll[chromedp.Void](`document.querySelector("iframe").style.height!==""`), chromedp.Navigate(r.URL+"/frame?n=0"))
			if ask(t, ctx, chromedp.Evaluate[bool](`document.documentElement.scrollWidth>innerWidth+1`)) {
				t.Errorf("%s is wider than the window", name)
			}
			picture(t, ctx, name)
		}
	}
}
