package main

import (
	_ "embed"
	"errors"
	"io"
)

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
