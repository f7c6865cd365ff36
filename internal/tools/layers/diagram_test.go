package layers

import (
	"flag"
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "redraw the diagram in "+diagramPage)

const (
	diagramPage = "docs/design/architecture.md"
	nameWidth   = 11 // columns for a layer's name
	textWidth   = 86 // columns for its purpose and patterns
)

// textBlock matches a fenced text block and captures its contents. The diagram is the first one on its page.
var textBlock = regexp.MustCompile("(?s)```text\n(.*?)```")

// TestDiagram checks that the architecture page shows the declared layers.
func TestDiagram(t *testing.T) {
	page := readFile(t, diagramPage)
	at := textBlock.FindStringSubmatchIndex(page)
	if at == nil {
		t.Fatalf("%s has no text block for the diagram", diagramPage)
	}
	want := draw(architecture.layers)
	if *update {
		if err := os.WriteFile(path.Join(moduleRoot, diagramPage), []byte(page[:at[2]]+want+page[at[3]:]), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if page[at[2]:at[3]] != want {
		t.Errorf("the diagram in %s is out of date: run make generate to get\n%s", diagramPage, want)
	}
}

// draw returns a diagram of the layers as a stack of boxes.
func draw(layers []layer) string {
	var b strings.Builder
	border := func(left, middle, right string) {
		b.WriteString(left + strings.Repeat("─", nameWidth+2) + middle + strings.Repeat("─", textWidth+2) + right + "\n")
	}
	row := func(name, text string) {
		fmt.Fprintf(&b, "│ %-*s │ %-*s │\n", nameWidth, name, textWidth, text)
	}
	border("┌", "┬", "┐")
	for i, l := range layers {
		if i > 0 {
			border("├", "┼", "┤")
		}
		row(l.name, l.purpose)
		line := ""
		for _, pattern := range l.packages {
			if len(line+"  "+pattern) > textWidth {
				row("", line)
				line = ""
			}
			line += "  " + pattern
		}
		if i < len(layers)-1 {
			row("     ↓", line)
		} else {
			row("", line)
		}
	}
	border("└", "┴", "┘")
	return b.String()
}
