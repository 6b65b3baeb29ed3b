package webmail

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// An engine drives one kind of browser.
type engine struct {
	navigate func(t *testing.T, url string)
	evaluate func(expression string) (string, error) // the expression yields a string, or a promise of one
	write    func(t *testing.T, text string)
	control  func(t *testing.T, letter string)
	paste    func(t *testing.T, media, content string)
}

func chromiumEngine(t *testing.T) engine {
	ctx := browser(t)
	return engine{
		navigate: func(t *testing.T, url string) { open(t, ctx, url) },
		evaluate: func(expression string) (string, error) {
			return chromedp.Run(ctx, chromedp.Evaluate[string](expression, chromedp.EvalAwaitPromise))
		},
		write:   func(t *testing.T, text string) { do(t, ctx, chromedp.KeyEvent(text)) },
		control: func(t *testing.T, letter string) { control(t, ctx, letter) },
		paste: func(t *testing.T, media, content string) {
			if strings.HasPrefix(media, "text/") {
				paste(t, ctx, fmt.Sprintf(`d.setData(%q,%q)`, media, content))
				return
			}
			encoded := base64.StdEncoding.EncodeToString([]byte(content))
			paste(t, ctx, fmt.Sprintf(`d.items.add(new File([Uint8Array.from(atob(%q),(c)=>c.charCodeAt(0))],"image",{type:%q}))`, encoded, media))
		},
	}
}

// retry calls attempt until it succeeds.
func retry(t *testing.T, attempt func() error) {
	t.Helper()
	again := time.Tick(50 * time.Millisecond)
	late := time.After(servertest.Timeout)
	for err := attempt(); err != nil; err = attempt() {
		select {
		case <-again:
		case <-late:
			t.Fatal(err)
		}
	}
}

// launch runs a program until the test ends.
func launch(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
	})
}

func unusedAddress(t *testing.T) *net.TCPAddr {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr)
}

type parameters map[string]any

// desktopEngine uses the X server's keyboard and clipboard, because browsers handle some keys and
// rewrite some content before a page sees them. The other arguments are WebDriver commands.
func desktopEngine(t *testing.T, class string, call func(string, parameters) (any, error), navigate, execute string) engine {
	xdotool := func(t *testing.T, args ...string) {
		t.Helper()
		retry(t, func() error { return exec.Command("xdotool", args...).Run() })
	}
	xdotool(t, "search", "--onlyvisible", "--class", class, "windowfocus")
	return engine{
		navigate: func(t *testing.T, url string) {
			if _, err := call(navigate, parameters{"url": url}); err != nil {
				t.Fatal(err)
			}
		},
		evaluate: func(expression string) (string, error) {
			value, err := call(execute, parameters{"script": "return " + expression, "args": []any{}})
			return fmt.Sprint(value), err
		},
		write:   func(t *testing.T, text string) { xdotool(t, "type", text) },
		control: func(t *testing.T, letter string) { xdotool(t, "key", "ctrl+"+letter) },
		paste: func(t *testing.T, media, content string) {
			target := strings.Replace(media, "text/plain", "UTF8_STRING", 1)
			owner := exec.Command("xclip", "-quiet", "-selection", "clipboard", "-t", target)
			owner.Stdin = strings.NewReader(content)
			launch(t, owner)
			retry(t, func() error {
				got, err := exec.Command("xclip", "-o", "-selection", "clipboard", "-t", target).Output()
				if err == nil && string(got) != content {
					return errors.New("the clipboard has other content")
				}
				return err
			})
			xdotool(t, "key", "ctrl+v")
		},
	}
}

// firefoxEngine speaks Marionette, because Debian has no geckodriver.
func firefoxEngine(t *testing.T) engine {
	profile := t.TempDir()
	addr := unusedAddress(t)
	prefs := fmt.Appendf(nil, `user_pref("marionette.port", %d); user_pref("network.dns.disabled", true);`, addr.Port)
	if err := os.WriteFile(filepath.Join(profile, "user.js"), prefs, 0o600); err != nil {
		t.Fatal(err)
	}
	launch(t, exec.Command("firefox-esr", "--marionette", "--no-remote", "--profile", profile))
	var conn net.Conn
	retry(t, func() (err error) {
		conn, err = net.Dial("tcp", addr.String())
		return err
	})
	t.Cleanup(func() { conn.Close() })
	r := bufio.NewReader(conn)
	read := func(into any) error {
		var size int
		if _, err := fmt.Fscanf(r, "%d:", &size); err != nil {
			return err
		}
		return json.NewDecoder(io.LimitReader(r, int64(size))).Decode(into)
	}
	call := func(command string, p parameters) (any, error) {
		request, _ := json.Marshal([]any{0, 1, "WebDriver:" + command, p}) // plain values
		fmt.Fprintf(conn, "%d:%s", len(request), request)
		var failure, result parameters
		err := read(&[]any{nil, nil, &failure, &result})
		if failure != nil {
			err = fmt.Errorf("%s: %v", command, failure["message"])
		}
		return result["value"], err
	}
	if err := read(new(any)); err != nil { // the greeting
		t.Fatal(err)
	}
	if _, err := call("NewSession", parameters{}); err != nil {
		t.Fatal(err)
	}
	return desktopEngine(t, "firefox", call, "Navigate", "ExecuteScript")
}

func webKitEngine(t *testing.T) engine {
	addr := unusedAddress(t)
	launch(t, exec.Command("WebKitWebDriver", fmt.Sprint("--port=", addr.Port)))
	session := "http://" + addr.String() + "/session"
	call := func(command string, p parameters) (any, error) {
		method, path, _ := strings.Cut(command, " ")
		body, _ := json.Marshal(p) // plain values
		request, err := http.NewRequest(method, session+path, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		var result parameters
		err = json.NewDecoder(response.Body).Decode(&result)
		if response.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %v", command, result)
		}
		return result["value"], err
	}
	retry(t, func() error {
		created, err := call("POST", parameters{"capabilities": parameters{}})
		if err == nil {
			session += fmt.Sprint("/", created.(map[string]any)["sessionId"])
		}
		return err
	})
	t.Cleanup(func() { _, _ = call("DELETE", parameters{}) }) // closes the browser
	e := desktopEngine(t, "MiniBrowser", call, "POST /url", "POST /execute/sync")
	press := e.control
	e.control = func(t *testing.T, letter string) {
		if letter != "z" { // WebKitGTK leaves this key to the application, and MiniBrowser does not bind it
			press(t, letter)
		} else if _, err := e.evaluate(`document.execCommand("undo")`); err != nil {
			t.Fatal(err)
		}
	}
	return e
}
