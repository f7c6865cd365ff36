package model_test

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestFeatureMatrixInDocs checks the guide's table against refusedPairs.
func TestFeatureMatrixInDocs(t *testing.T) {
	const path, heading = "../../docs/guides/parallelism.md", "## Combining features"
	for _, pair := range refusedPairs {
		if !slices.ContainsFunc(dividingFeatures, pair.has) {
			t.Errorf("the table has no column for either feature of %s", pair)
		}
	}
	want := "| | `" + strings.Join(dividingFeatures, "` | `") + "` |\n|---|" + strings.Repeat(":-:|", len(dividingFeatures)) + "\n"
	for _, row := range matrixFeatures {
		cells := []string{"`" + row.name + "`"}
		for _, column := range dividingFeatures {
			switch {
			case column == row.name:
				cells = append(cells, "–")
			case featureSet(row.name + "+" + column).refused():
				cells = append(cells, "**no**")
			default:
				cells = append(cells, "yes")
			}
		}
		want += "| " + strings.Join(cells, " | ") + " |\n"
	}
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(strings.ReplaceAll(string(page), "\r\n", "\n"), heading)
	if !strings.Contains(section, "\n\n"+want+"\n") {
		t.Errorf("the section %q of %s must have this table:\n%s", heading, path, want)
	}
}
