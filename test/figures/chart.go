package main

import (
	_ "embed"
	"encoding/json"
	"encoding/xml"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"text/template"
)

//go:embed chart.svg
var chartSVG string

// Chart dimensions in SVG units. The rest are in chart.svg.
const (
	chartTop    = 76  // y of the first contest
	chartStep   = 74  // distance between contests
	chartBars   = 440 // width of the longest bar
	chartMargin = 34  // space below the last contest
)

// A pair is the two bars of one contest. The longer bar has the full width.
type pair struct {
	Name   string
	Ratio  string // of the medians
	Lowest string // ratio in the lowest round
	Y      int
	Bars   []bar
}

type bar struct {
	Server, Class, Rate string
	Y, Width, End       int
}

// chart draws an SVG chart from the -json output of the peers subcommand or of a row.
func chart(args []string) error {
	flags := flag.NewFlagSet("chart", flag.ContinueOnError)
	in := flags.String("in", "peers.json", "input file, written by peers or by a row with -json")
	out := flags.String("out", "docs/reference/performance.svg", "output file")
	if err := flags.Parse(args); err != nil {
		return err
	}
	text, err := os.ReadFile(*in)
	if err != nil {
		return err
	}
	var svg strings.Builder
	if err := drawAny(&svg, text); err != nil {
		return fmt.Errorf("%s: %w", *in, err)
	}
	return os.WriteFile(*out, []byte(svg.String()), 0o644)
}

// drawAny detects the kind of JSON in text and draws the matching chart.
func drawAny(w io.Writer, text []byte) error {
	var rows []report
	if err := json.Unmarshal(text, &rows); err != nil {
		return fmt.Errorf("not a -json output file: %w", err)
	}
	if len(rows) > 0 && rows[0].Row != "" {
		return drawGoals(w, rows)
	}
	b := &scoreboard{}
	if err := json.Unmarshal(text, &b.entries); err != nil {
		return fmt.Errorf("not the output of peers: %w", err)
	}
	return b.draw(w)
}

// draw writes the chart for the peers subcommand. The SVG has no scripts or external resources, and
// supports light and dark color schemes.
func (b *scoreboard) draw(w io.Writer) error {
	var pairs []pair
	for _, c := range contests() {
		rate := b.rates(c)
		if rate[0] <= 0 || rate[1] <= 0 {
			continue // the contest was skipped
		}
		p := pair{
			Name: c.title, Y: chartTop + chartStep*len(pairs),
			Ratio:  fmt.Sprintf("%s × %s", number(rate[1]/rate[0]), c.peer),
			Lowest: number(b.lowestRatio(c)),
		}
		for i, server := range []string{c.peer, "Covey"} {
			width := int(chartBars*rate[i]/max(rate[0], rate[1]) + 0.5)
			p.Bars = append(p.Bars, bar{
				Server: server, Class: []string{"peer", "covey"}[i], Rate: number(rate[i]) + "/s",
				Y: p.Y + 10 + 22*i, Width: width, End: 120 + width + 8,
			})
		}
		pairs = append(pairs, p)
	}
	if len(pairs) == 0 {
		return errors.New("no results to draw")
	}
	return draw(w, chartSVG, map[string]any{"Pairs": pairs, "Height": chartTop + chartStep*len(pairs) - chartStep + 56 + chartMargin, "Rounds": b.roundsPlayed()})
}

// draw executes an SVG template, which can use the functions xml and plus.
func draw(w io.Writer, svg string, data any) error {
	escape := template.FuncMap{"xml": func(s string) (string, error) {
		var safe strings.Builder
		err := xml.EscapeText(&safe, []byte(s))
		return safe.String(), err
	}, "plus": func(a, b int) int { return a + b }}
	return template.Must(template.New("chart").Funcs(escape).Parse(svg)).Execute(w, data)
}

// roundsPlayed returns the number of rounds in the entries.
func (b *scoreboard) roundsPlayed() int {
	last := 0
	for _, e := range b.entries {
		last = max(last, e.Round)
	}
	return last + 1
}

//go:embed goals.svg
var goalsSVG string

// Chart dimensions in SVG units. The rest are in goals.svg.
const (
	goalsTop      = 80
	goalsStep     = 44
	goalsMark     = 400 // bar width that corresponds to the goal
	goalsMaxWidth = 680 // longer bars are clipped to this width
)

// A goalBar is the bar for one figure.
type goalBar struct {
	Name, Value, Goal, Verdict string
	Y, Width, Mark             int
}

// drawGoals writes a chart of all figures that have a goal, except those from -short runs.
func drawGoals(w io.Writer, list []report) error {
	var bars []goalBar
	for _, rep := range list {
		for _, f := range rep.Figures {
			if f.Goal == 0 || rep.Short {
				continue
			}
			value := number(f.Value)
			if f.Unit != "" {
				value += " " + f.Unit
			}
			bars = append(bars, goalBar{
				Name: rep.Row + ": " + f.Name, Value: value, Goal: f.goal(), Verdict: f.verdict(),
				Y:     goalsTop + goalsStep*len(bars),
				Width: min(max(int(goalsMark*f.Value/f.Goal+0.5), 1), goalsMaxWidth), Mark: 20 + goalsMark,
			})
		}
	}
	if len(bars) == 0 {
		return errors.New("no figures with a goal to draw")
	}
	return draw(w, goalsSVG, map[string]any{"Bars": bars, "Height": goalsTop + goalsStep*len(bars)})
}
