package plot

import "fmt"

// AllReduce returns a log-log chart of all-reduce time against message size, with one line per library and per
// hardware limit. It highlights the libraries whose names start with the prefix ours.
func AllReduce(m *Measured, ours string, limits []Limit) Chart {
	c := Chart{
		Title: fmt.Sprintf("All-reduce over %d ranks, float32 sum in place", m.Ranks),
		Note:  "median time of a call; lower is better; dashed: what the machine can do at best",
		X:     Axis{Name: "size", Unit: Bytes, Log: true},
		Y:     Axis{Name: "time", Unit: Micros, Log: true},
		Lines: m.Lines(ours),
	}
	if len(limits) == 0 {
		c.Note = "median time of a call; lower is better"
	}
	for _, l := range limits {
		c.Lines = append(c.Lines, l.Line())
	}
	return c
}
