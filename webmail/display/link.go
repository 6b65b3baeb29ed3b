package display

import (
	"bufio"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"
)

// safeLink returns a sanitized link target, or "" if the link is relative or its scheme is not
// allowed. It first removes control characters, because browsers ignore newlines and tabs inside a
// scheme.
func safeLink(href string) string {
	href = withoutControls(href)
	if strings.HasPrefix(href, "#") {
		return href
	}
	if strings.HasPrefix(href, "//") {
		return "https:" + href
	}
	if len(href) > 4 && strings.EqualFold(href[:4], "www.") { // senders often omit the scheme
		return "http://" + href
	}
	scheme, rest, _ := strings.Cut(href, ":")
	switch strings.ToLower(scheme) {
	case "http", "https":
		if strings.Trim(rest, "/\\") != "" {
			return href
		}
	case "mailto", "tel":
		return href
	}
	return ""
}

// composeLink rewrites a mailto: link to start with prefix; see Options.Letters. Other links are
// returned unchanged.
func composeLink(href, prefix string) string {
	const scheme = "mailto:"
	if prefix == "" || len(href) < len(scheme) || !strings.EqualFold(href[:len(scheme)], scheme) {
		return href
	}
	return prefix + url.QueryEscape(href)
}

// withoutControls removes control characters and surrounding spaces from a URL.
func withoutControls(url string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return -1
		}
		return r
	}, url))
}

// linkText writes escaped plain text and turns URLs and email addresses into links. The prefix is
// the value of Options.Letters.
func linkText(w *bufio.Writer, text, prefix string) {
	for len(text) > 0 {
		n := wordLength(text)
		linkWord(w, text[:n], prefix)
		text = text[n:]
		n = strings.IndexFunc(text, func(r rune) bool { return !endsWord(r) })
		if n < 0 {
			n = len(text)
		}
		escape(w, text[:n])
		text = text[n:]
	}
}

// wordLength also ends a word at a Japanese or Korean particle, which no space separates from an address.
func wordLength(text string) int {
	isASCII := func(r rune) bool { return r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r)) }
	isParticle := func(r rune) bool {
		return r > unicode.MaxASCII && (unicode.Is(unicode.Hiragana, r) || strings.ContainsRune("에로으을를은는이가의와과입", r))
	}
	var last rune
	inPath, cjkPath := false, false
	for i, r := range text {
		follows := isParticle(r) && isASCII(last) && !cjkPath || last == '/' && r == 'を'
		precedes := isParticle(last) && isASCII(r) && unicode.IsLetter(r) && !inPath
		if endsWord(r) || follows || precedes {
			return i
		}
		last = r
		inPath = inPath || r == '/'
		cjkPath = cjkPath || inPath && isCJK(r)
	}
	return len(text)
}

// endsWord reports whether r ends a URL or an email address. This includes CJK punctuation, since
// those languages do not put spaces between words.
func endsWord(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune("<>\"“”„«»‘’—…、。，；：！？（）「」『』【】《》", r)
}

// linkWord writes one word, with links for any URL or email addresses in it.
func linkWord(w *bufio.Writer, word, prefix string) {
	if start := startOfURL(word); start >= 0 {
		end := start + len(trimURL(cutSentence(word[start:])))
		if href := safeLink(word[start:end]); href != "" {
			escape(w, word[:start])
			writeLink(w, href, word[start:end])
			escape(w, word[end:])
			return
		}
	}
	for len(word) > 0 { // addresses may be separated without spaces
		n := strings.IndexAny(word, ",;")
		if n < 0 {
			n = len(word)
		}
		linkAddress(w, word[:n], prefix)
		n = min(n+1, len(word))
		if n > 0 && (word[n-1] == ',' || word[n-1] == ';') {
			w.WriteByte(word[n-1])
		}
		word = word[n:]
	}
}

// startOfURL returns the offset of the first URL in word, or -1.
func startOfURL(word string) int {
	for from := 0; ; {
		i := strings.Index(word[from:], "://")
		if i < 0 {
			break
		}
		i += from
		for _, scheme := range [...]string{"https", "http"} {
			if start := i - len(scheme); start >= 0 && strings.EqualFold(word[start:i], scheme) {
				return start
			}
		}
		from = i + 3
	}
	start := len(word) - len(strings.TrimLeft(word, "([{*_'"))
	if rest := word[start:]; len(rest) > 7 && strings.EqualFold(rest[:4], "www.") && strings.Contains(rest[4:], ".") {
		return start
	}
	return -1
}

// cutSentence removes the Chinese, Japanese or Korean text that follows a URL or a domain without a
// space. A path can mix scripts, so it is left to wordLength.
func cutSentence(url string) string {
	var previous rune
	inPath, hasDot := false, false
	for i, r := range url {
		followsASCII := previous < utf8.RuneSelf && (unicode.IsLetter(previous) || unicode.IsDigit(previous))
		changesScript := hasDot && followsASCII && isCJK(r)
		if changesScript && !inPath {
			return url[:i]
		}
		hasDot = hasDot || r == '.' && !strings.HasSuffix(url[:i], "www")
		inPath = inPath || hasDot && strings.ContainsRune("/?#", r)
		previous = r
	}
	return url
}

func isCJK(r rune) bool {
	return r >= utf8.RuneSelf && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul)
}

// trimURL removes trailing punctuation and unbalanced closing brackets from a URL.
func trimURL(url string) string {
	open := map[byte]int{')': strings.Count(url, "(") - strings.Count(url, ")"), ']': strings.Count(url, "[") - strings.Count(url, "]"), '}': -1}
	for len(url) > 0 {
		last := url[len(url)-1]
		if n, bracket := open[last]; bracket {
			if n >= 0 {
				break
			}
			open[last]++
		} else if strings.IndexByte(`.,;:!?'*_~|\`, last) < 0 {
			break
		}
		url = url[:len(url)-1]
	}
	return url
}

// linkAddress writes s, as a link if it is an email address.
func linkAddress(w *bufio.Writer, s, prefix string) {
	start := len(s) - len(strings.TrimLeft(s, "([{*_'"))
	if len(s)-start > 7 && strings.EqualFold(s[start:start+7], "mailto:") {
		start += 7
	}
	address := strings.TrimRight(s[start:], ".:!?)]}*_'~|")
	local, domain, ok := strings.Cut(address, "@")
	domain = cutSentence(domain)
	sentence := strings.TrimRightFunc(local, func(r rune) bool { return !isCJK(r) })
	if sentence != local && unicode.IsLetter(rune(local[len(sentence)])) && !strings.ContainsFunc(domain, isCJK) {
		start += len(sentence)
		local = local[len(sentence):]
	}
	if ok {
		address = s[start : start+len(local)+len("@")+len(domain)]
	}
	if !ok || len(address) > 254 || !isLocalPart(local) || !isDomain(domain) {
		escape(w, s)
		return
	}
	escape(w, s[:start])
	writeAddressLink(w, address, prefix)
	escape(w, s[start+len(address):])
}

func isLocalPart(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return r < utf8.RuneSelf && !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("!#$*+-./=^_`{|}~", r)
	})
}

func isDomain(s string) bool {
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || strings.ContainsFunc(label, func(r rune) bool {
			return r != '-' && !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r)
		}) {
			return false
		}
	}
	dot := strings.LastIndexByte(s, '.')
	return dot >= 0 && len(s)-dot > 2 && strings.ContainsFunc(s[dot:], unicode.IsLetter) // not a price or a version
}

func writeLink(w *bufio.Writer, href, text string) {
	w.WriteString(`<a href="`)
	escape(w, href)
	endLink(w, text)
}

// writeAddressLink is equivalent to writeLink with the result of composeLink. It does not allocate,
// because a text can contain half a million addresses.
func writeAddressLink(w *bufio.Writer, address, prefix string) {
	w.WriteString(`<a href="`)
	if prefix == "" {
		w.WriteString("mailto:")
		escape(w, address)
		endLink(w, address)
		return
	}
	escape(w, prefix)
	w.WriteString("mailto%3A")
	const hex = "0123456789ABCDEF"
	for i := range len(address) {
		if c := address[i]; c < utf8.RuneSelf && isNameByte(c) || c == '.' || c == '~' { // RFC 3986 section 2.3
			w.WriteByte(c)
		} else {
			w.WriteByte('%')
			w.WriteByte(hex[c>>4])
			w.WriteByte(hex[c&15])
		}
	}
	endLink(w, address)
}

func endLink(w *bufio.Writer, text string) {
	w.WriteString(`" target="_blank" rel="noopener noreferrer">`)
	escape(w, text)
	w.WriteString("</a>")
}
