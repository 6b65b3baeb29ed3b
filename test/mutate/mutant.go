package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// A mutant wraps a piece of source in code that changes its behavior while the mutant is switched on.
type mutant struct {
	name           string // file:line:column:operator
	source         string // the original text
	file           string
	start, end     int
	prefix, suffix string
}

// switchSource is added to each mutated package. Its argument is the package name.
const switchSource = `package %s

import "os"

var activeMutant = os.Getenv("MUTANT")
`

var (
	otherBoundary = map[token.Token]string{token.LSS: "<=", token.LEQ: "<", token.GTR: ">=", token.GEQ: ">"}

	// keptCall matches calls that are never dropped: the compiler needs a final panic, and log
	// lines are not rules.
	keptCall = regexp.MustCompile(`^(panic|[\w.]*(?i:log|logger)\.(Debug|Info|Warn|Error))\(`)
)

// A finder collects the mutants of one file.
type finder struct {
	file    *token.File
	src     string
	mutants []mutant
}

// findMutants returns every mutant of a file.
func findMutants(path, src string) ([]mutant, error) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	f := finder{file: fset.File(file.Pos()), src: src}
	ast.Inspect(file, f.visit)
	return f.mutants, nil
}

func (f *finder) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.IfStmt:
		f.negate(n.Cond)
	case *ast.SwitchStmt:
		if n.Tag == nil {
			for _, clause := range n.Body.List {
				f.negate(clause.(*ast.CaseClause).List...)
			}
		}
	case *ast.BinaryExpr:
		f.binary(n)
	case *ast.BlockStmt:
		f.drop(n.List)
	case *ast.CaseClause:
		f.drop(n.Body)
	case *ast.CommClause:
		f.drop(n.Body)
	}
	return true
}

func (f *finder) negate(conditions ...ast.Expr) {
	for _, c := range conditions {
		f.add(c, "negate", "($ON != (", "))")
	}
}

func (f *finder) binary(e *ast.BinaryExpr) {
	if op, ok := otherBoundary[e.Op]; ok {
		f.add(e, "boundary", fmt.Sprintf("($ON && %s %s %s || !$ON && ", f.text(e.X), op, f.text(e.Y)), ")")
	}
	for _, operand := range []ast.Expr{e.X, e.Y} {
		if chain, ok := operand.(*ast.BinaryExpr); ok && chain.Op == e.Op {
			continue // its operands are dropped one by one
		}
		switch e.Op {
		case token.LAND:
			f.add(operand, "true", "($ON || (", "))")
		case token.LOR:
			f.add(operand, "false", "(!$ON && (", "))")
		}
	}
}

func (f *finder) drop(list []ast.Stmt) {
	for _, s := range list {
		if f.canDrop(s) {
			f.add(s, "drop", "if !$ON { ", " }")
		}
	}
}

// canDrop excludes statements that declare a name or that may be needed to end a function.
func (f *finder) canDrop(s ast.Stmt) bool {
	switch s := s.(type) {
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.BranchStmt:
		return s.Tok == token.BREAK || s.Tok == token.CONTINUE
	case *ast.ExprStmt:
		return !keptCall.MatchString(f.text(s))
	case *ast.IncDecStmt, *ast.DeferStmt, *ast.GoStmt, *ast.SendStmt:
		return true
	}
	return false
}

func (f *finder) text(n ast.Node) string {
	return f.src[f.file.Offset(n.Pos()):f.file.Offset(n.End())]
}

// add records a mutant of n. In prefix, $ON stands for its switch.
func (f *finder) add(n ast.Node, operator, prefix, suffix string) {
	name := fmt.Sprintf("%s:%s", f.file.Position(n.Pos()), operator)
	f.mutants = append(f.mutants, mutant{
		name:   name,
		source: f.text(n),
		file:   f.file.Name(),
		start:  f.file.Offset(n.Pos()),
		end:    f.file.Offset(n.End()),
		prefix: strings.ReplaceAll(prefix, "$ON", fmt.Sprintf("(activeMutant == %q)", name)),
		suffix: suffix,
	})
}

// instrument returns src with all of the mutants, which may be nested.
func instrument(src string, mutants []mutant) string {
	outerFirst := slices.SortedStableFunc(slices.Values(mutants), func(a, b mutant) int {
		return cmp.Compare(b.end-b.start, a.end-a.start)
	})
	prefixes := make(map[int]string)
	suffixes := make(map[int]string)
	for _, m := range outerFirst {
		prefixes[m.start] += m.prefix
		suffixes[m.end] = m.suffix + suffixes[m.end]
	}
	var out strings.Builder
	for i := range len(src) {
		out.WriteString(prefixes[i])
		out.WriteByte(src[i])
		out.WriteString(suffixes[i+1])
	}
	return out.String()
}
