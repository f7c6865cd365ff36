package topology

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// maxColumns is the maximum number of time columns in the text chart.
const maxColumns = 120

// Title returns a one-line summary of the schedule, its predicted time and its idle fraction.
func (p Priced) Title() string {
	return fmt.Sprintf("%v, predicted %v, idle %.1f %%", p.Schedule, round(p.Time), 100*p.Idle())
}

// letters holds the chart labels of Forward, Backward, BackwardInput and BackwardWeights, indexed by Verb.
const letters = "FBIW"

// label returns a short name for a pass, such as F3. With several chunks, the names are F3a, F3b and so on.
func (p Priced) label(a Action) string {
	text := fmt.Sprintf("%c%d", letters[a.Verb], a.Micro)
	if p.Chunks > 1 {
		text += string(rune('a' + a.Chunk%26))
	}
	return text
}

// legend returns the text that explains the pass labels, such as F3, in a chart of the pipeline schedule.
func (p Priced) legend() string {
	text := "F forward, B backward"
	if p.Kind == ZeroBubble {
		text = "F forward, I backward to the input, W to the weights"
	}
	text += ", then the micro-batch"
	if p.Chunks > 1 {
		text += " and the chunk's letter"
	}
	return text
}

// Describe writes the timeline as a text chart with one line per stage, followed by a table of each stage's times,
// slots and messages.
func (p Priced) Describe(out io.Writer) error {
	b := bufio.NewWriter(out)
	fmt.Fprintf(b, "%s\n\n", p.Title())
	p.chart(b)
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\nstage\tcomputes\tidle\tslots\tmessages\n")
	for stage, actions := range p.Actions {
		slots, messages := 0, 0
		for chunk := range p.Chunks {
			slots += p.SlotsOf(stage, chunk)
		}
		for _, a := range actions {
			if a.Verb.sends() {
				messages++
			}
		}
		fmt.Fprintf(table, "%d\t%v\t%v\t%d\t%d\n", stage, round(p.Busy(stage)), round(p.Time-p.Busy(stage)), slots, messages)
	}
	table.Flush()
	return b.Flush()
}

// chart writes the pipeline's timeline as text, with one line per stage. Each column stands for the duration of the
// shortest pass.
func (p Priced) chart(out io.Writer) {
	cell, width := p.Time, 0
	for _, pass := range slices.Concat(p.Passes...) {
		cell, width = min(cell, pass.End-pass.Start), max(width, len(p.label(pass.Action))+1)
	}
	cell = max(cell, 1)
	column := func(t time.Duration) int { return int((t + cell/2) / cell) }
	for stage, passes := range p.Passes {
		cells := slices.Repeat([]string{"."}, min(column(p.Time), maxColumns))
		for _, pass := range passes {
			for i := column(pass.Start); i < min(column(pass.End), len(cells)); i++ {
				cells[i] = "-"
				if i == column(pass.Start) {
					cells[i] = p.label(pass.Action)
				}
			}
		}
		line := fmt.Sprintf("stage %-*d  ", len(fmt.Sprint(p.Stages-1)), stage)
		for _, text := range cells {
			line += fmt.Sprintf("%-*s", width, text)
		}
		fmt.Fprintln(out, strings.TrimRight(line, " "))
	}
	fmt.Fprintf(out, "%s; - continues, . idle; a column is %v\n", p.legend(), round(cell))
	if more := column(p.Time) - maxColumns; more > 0 {
		fmt.Fprintf(out, "… and %d more columns\n", more)
	}
}

// stageHigh is the height in pixels of one pipeline stage's row in the SVG chart.
const stageHigh = 26

// DrawSVG draws the timeline as a Gantt chart, with a row for each stage and a bar for each pass.
func (p Priced) DrawSVG(out io.Writer) error {
	fills := [...]string{Forward: "#1d4ed8", Backward: "#15803d", BackwardInput: "#15803d", BackwardWeights: "#c2410c"}
	width, bottom := 2*margins+labels+laneWidth, heading+p.Stages*(stageHigh+laneGap)
	x := func(t time.Duration) float64 { return margins + labels + laneWidth*float64(t)/float64(max(p.Time, 1)) }
	b := bufio.NewWriter(out)
	fmt.Fprintf(b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" `+
		`font-family="system-ui, sans-serif" font-size="11">`+"\n", width, bottom+2*margins)
	fmt.Fprintf(b, `<rect width="%d" height="%d" fill="#fff"/>`+"\n", width, bottom+2*margins)
	fmt.Fprintf(b, `<text x="%d" y="%d" font-size="15">%s</text>`+"\n", margins, margins+4, p.Title())
	fmt.Fprintf(b, `<text x="%d" y="%d" fill="#555">%s; grey is idle</text>`+"\n", margins, margins+22, p.legend())
	for i := range 11 {
		at := p.Time * time.Duration(i) / 10
		fmt.Fprintf(b, `<path d="M%.1f %dV%d" stroke="#d1d5db"/>`, x(at), heading-4, bottom)
		fmt.Fprintf(b, `<text x="%.1f" y="%d" text-anchor="middle" fill="#555">%v</text>`+"\n", x(at), bottom+14, round(at))
	}
	for stage, passes := range p.Passes {
		top := heading + stage*(stageHigh+laneGap)
		fmt.Fprintf(b, `<rect x="%d" y="%d" width="%d" height="%d" fill="#e5e7eb"/>`, margins+labels, top, laneWidth, stageHigh)
		fmt.Fprintf(b, `<text x="%d" y="%d">stage %d</text>`+"\n", margins+6, top+17, stage)
		for _, pass := range passes {
			from, to := x(pass.Start), x(pass.End)
			fmt.Fprintf(b, `<rect x="%.1f" y="%d" width="%.1f" height="%d" fill="%s" fill-opacity="%.2f" `+
				`stroke="#fff" stroke-width="0.5"><title>%v: %v to %v</title></rect>`,
				from, top, to-from, stageHigh, fills[pass.Verb], 1-0.3*float64(pass.Chunk%2), pass.Action, round(pass.Start), round(pass.End))
			if label := p.label(pass.Action); to-from >= 6*float64(len(label)) {
				fmt.Fprintf(b, `<text x="%.1f" y="%d" text-anchor="middle" fill="#fff" font-size="10">%s</text>`, (from+to)/2, top+17, label)
			}
			fmt.Fprintln(b)
		}
	}
	fmt.Fprint(b, "</svg>\n")
	return b.Flush()
}
