package plot

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
)

// Losses reads CSV lines of run,seed,step,loss after a header, and returns a chart with one line per run and seed. The
// lines of the run named ours are highlighted.
func Losses(in io.Reader, ours string) (Chart, error) {
	c := Chart{Title: "Validation loss", Note: "one line per seed; lower is better", X: Axis{Name: "step"}, Y: Axis{Name: "loss"}}
	r := csv.NewReader(in)
	r.FieldsPerRecord = 4
	rows, err := r.ReadAll()
	if err != nil {
		return c, fmt.Errorf("plot: %w", err)
	}
	for i := 1; i < len(rows); i++ {
		row := rows[i]
		step, stepErr := strconv.ParseFloat(row[2], 64)
		loss, lossErr := strconv.ParseFloat(row[3], 64)
		if stepErr != nil || lossErr != nil {
			return c, fmt.Errorf("plot: line %d: the step is %q and the loss %q: want numbers", i+1, row[2], row[3])
		}
		if name := row[0] + ", seed " + row[1]; len(c.Lines) == 0 || c.Lines[len(c.Lines)-1].Name != name {
			c.Lines = append(c.Lines, Line{Name: name, Ours: row[0] == ours, Marked: true})
		}
		line := &c.Lines[len(c.Lines)-1]
		line.Points = append(line.Points, Point{X: step, Y: loss})
	}
	return c, nil
}
