package i18n

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

// errorSources has prefixes of the files whose errors can reach a user's page. Each comes with the functions
// that take a message there, besides Bound and Boundf.
var errorSources = map[string][]string{
	"account/":                             nil,
	"delivery/expand.go":                   nil,
	"delivery/outgoing.go":                 nil,
	"directory/alias_senders.go":           nil,
	"directory/expand.go":                  nil,
	"directory/forwarding.go":              {"forwardError"},
	"directory/password/policy.go":         {"reject"},
	"directory/resolve.go":                 nil,
	"directory/share":                      nil,
	"directory/suspension.go":              nil,
	"internal/addrlist/":                   nil,
	"internal/calendar/booking/":           {"refusal"},
	"internal/calendar/objectfile/":        nil,
	"junk/":                                nil,
	"mailbox/":                             nil,
	"node/control/auditstate.go":           nil,
	"node/control/ownshares.go":            nil,
	"node/internal/sendlimit/sendlimit.go": nil,
	"node/internal/users/shares.go":        nil,
	"rules/":                               nil,
	"sievestore/":                          {"userError"},
	"storage/flags.go":                     nil,
	"storage/journal.go":                   nil,
	"storage/machine.go":                   nil,
	"storage/mailboxes.go":                 nil,
	"storage/names.go":                     nil,
	"storage/outbound_queue.go":            nil,
	"storage/queue.go":                     nil,
	"storage/scheduled.go":                 nil,
	"storage/undelete.go":                  nil,
	"submission/":                          {"userError"},
	"transfer/lock.go":                     nil,
	"webmail/":                             nil,
}

// skippedErrors has prefixes of the formats in errorSources that get no entry.
var skippedErrors = []string{
	// An argument is English; see assembled.go.
	"%v", "%s is too long: the limit",
	// Only operators and mail clients see these.
	"%s too long, at most", "%s is a public mail provider", "too many changes; try again later, and", "too many recipients in one command",
}

// An extraction collects the texts in the repository.
type extraction struct {
	t     *testing.T
	file  string
	many  map[Text]Text
	files map[Text][]string
}

func extract(t *testing.T) *extraction {
	x := &extraction{t: t, many: make(map[Text]Text), files: make(map[Text][]string)}
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || d.Name() == ".git") {
			return fs.SkipDir
		}
		read := map[string]func(string){".go": x.readGo, ".html": x.readTemplate, ".js": x.readScript}[path.Ext(name)]
		if read == nil || strings.HasSuffix(name, "_test.go") || path.Ext(name) != ".go" && !strings.HasPrefix(name, "webmail/") {
			return nil
		}
		source, err := fs.ReadFile(root, name)
		x.file = name
		read(string(source))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func (x *extraction) add(m message) {
	if m.one == "" {
		return
	}
	if many, seen := x.many[m.one]; seen && many != m.many {
		x.t.Errorf("%s: %q has another plural in %s", x.file, m.one, x.files[m.one][0])
	}
	x.many[m.one] = m.many
	if !slices.Contains(x.files[m.one], x.file) {
		x.files[m.one] = append(x.files[m.one], x.file)
	}
}

func (x *extraction) readTemplate(source string) {
	for _, marked := range markedText.FindAllString(source, -1) {
		text := parseMarked(marked)
		if regexp.MustCompile(`&#12[35];|&lt;/|&amp;#?\w+;|\|\||\[\[`).MatchString(text.expand(string(text.one + text.many))) {
			x.t.Errorf("%s: %s has an action, an entity, a stray tag or a placeholder without a pipeline", x.file, marked)
		}
		x.add(text.message)
	}
}

func (x *extraction) readScript(source string) {
	list := scriptMessages(source)
	if len(regexp.MustCompile(`\btrn?\(`).FindAllString(source, -1)) != len(list) {
		x.t.Errorf("%s: tr and trn need texts in double quotes, without escapes", x.file)
	}
	for _, m := range list {
		x.add(m)
	}
}

func (x *extraction) readGo(source string) {
	var errorFuncs []string
	for prefix, wrappers := range errorSources {
		if strings.HasPrefix(x.file, prefix) {
			errorFuncs = slices.Concat(errorFuncs, wrappers, []string{"Bound", "Boundf"})
		}
	}
	if errorFuncs == nil && !strings.Contains(source, "i18n") && !strings.Contains(strings.ToLower(source), "lang.") {
		return
	}
	file, err := parser.ParseFile(token.NewFileSet(), x.file, source, parser.SkipObjectResolution)
	if err != nil {
		x.t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		if call, ok := node.(*ast.CallExpr); ok {
			x.readCall(call, errorFuncs)
		}
	}
}

func (x *extraction) readCall(call *ast.CallExpr, errorFuncs []string) {
	var receiver, name string
	switch fun := call.Fun.(type) {
	case *ast.Ident:
		receiver, name = path.Base(path.Dir(x.file)), fun.Name
	case *ast.SelectorExpr:
		name = fun.Sel.Name
		if id, ok := fun.X.(*ast.Ident); ok {
			receiver = id.Name
		}
	}
	args := make([]Text, len(call.Args))
	for i, arg := range call.Args {
		args[i] = literal(arg)
	}
	switch {
	case name == "Text" && receiver == "i18n":
		x.add(message{one: args[0]})
	case name == "T" && len(args) > 0 && args[0] != "":
		x.add(message{one: args[0]})
		x.checkArguments(args[0], len(args)-1)
	case name == "N" && len(args) > 2:
		x.add(message{args[1], args[2]})
		x.checkArguments("{n}"+args[2], len(args)-2)
		if args[1] == "" || args[2] == "" {
			x.t.Errorf("%s: N needs literal texts", x.file)
		}
	case (name == "Date" || name == "Error") && len(args) == 2:
		x.add(message{one: args[1]})
	case slices.Contains(errorFuncs, name):
		if i := slices.IndexFunc(args, func(t Text) bool { return t != "" }); i >= 0 {
			x.addError(string(args[i]))
		}
	}
}

func (x *extraction) addError(format string) {
	if !slices.ContainsFunc(skippedErrors, func(prefix string) bool { return strings.HasPrefix(format, prefix) }) {
		x.add(message{one: errorText(format)})
	}
}

func (x *extraction) checkArguments(text Text, count int) {
	if len(distinct(placeholder, string(text))) != count {
		x.t.Errorf("%s: %q gets the wrong number of arguments", x.file, text)
	}
}

func distinct(re *regexp.Regexp, text string) []string {
	return slices.Compact(slices.Sorted(slices.Values(re.FindAllString(text, -1))))
}

// literal returns the value of a string literal or a sum of them, and otherwise "".
func literal(e ast.Expr) Text {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return Text(text)
	case *ast.BinaryExpr:
		if a, b := literal(e.X), literal(e.Y); a != "" && b != "" {
			return a + b
		}
	}
	return ""
}

func errorText(format string) Text {
	verbs := 0
	format = regexp.MustCompile(`%[a-z]`).ReplaceAllStringFunc(format, func(string) string {
		verbs++
		return "{" + strconv.Itoa(verbs-1) + "}"
	})
	return Text(errorContext + "::" + sentenceOf(covey.Bound(format)))
}
