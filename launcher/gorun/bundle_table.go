//go:build !train

package main

import (
	"fmt"
	"io"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// modelSize describes a model's size as its number of trees or, if it has none, of parameters.
func modelSize(d bundle.Description) string {
	if d.Trees > 0 {
		return fmt.Sprintf("%d trees", d.Trees)
	}
	return fmt.Sprintf("%d parameters", d.Parameters)
}

// shownColumns is the maximum number of a tabular model's columns that gorun bundle show lists individually. --json
// lists all of them.
const shownColumns = 32

// showColumns prints the feature and target columns of a tabular model.
func showColumns(w io.Writer, p *bundle.Preprocessing) {
	if p == nil || p.Table == nil || p.Width() == 0 {
		return
	}
	if p.Width() > shownColumns {
		fmt.Fprintf(w, "columns\t%d: %q … %q, %d categorical\n", p.Width(), p.Column(0), p.Column(p.Width()-1), len(p.Table.Categories))
	} else {
		for at := range p.Width() {
			holds := text.Format{Kind: text.Kind(p.Table.Kinds[p.Column(at)]), Spelling: text.Spelling(p.Table.Spellings[p.Column(at)])}.String()
			if list := p.Table.Categories[p.Column(at)]; len(list) > 0 {
				holds = fmt.Sprintf("%d categories, %.40q … %.40q", len(list), list[0], list[len(list)-1])
			}
			fmt.Fprintf(w, "column\t%q: %s\n", p.Column(at), holds)
		}
	}
	if p.Table.Target != "" {
		fmt.Fprintf(w, "target\t%q\n", p.Table.Target)
	}
}
