package parquet

import (
	"fmt"
	"slices"
	"testing"
)

// Select and Table give the stored values. Only SelectDeclared applies Arrow's schema.
func TestTypesThatOnlyArrowsSchemaHas(t *testing.T) {
	const path = "testdata/arrow.parquet"
	c, err := OpenCursor(path)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	holds, err := c.Declared()
	if err != nil {
		t.Fatal(err)
	}
	for leaf := range c.Leaves {
		for i, choose := range []func(int, bool) (int, error){c.Select, c.Select, c.SelectDeclared, c.SelectDeclared} {
			if _, err := choose(leaf, i%2 == 1); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := c.Seek(0); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(1); err != nil {
		t.Fatal(err)
	}
	names := []string{"numbers", "booleans", "dates", "times", "texts", "durations"}
	var got []string
	for k, leaf := range c.Leaves {
		got = append(got, fmt.Sprintf("%s: %s %v %s; %s %v %s", leaf.Name,
			names[leaf.Holds], c.Numbers(4 * k)[0], c.Texts(4*k + 1)[0], names[holds[k]], c.Numbers(4*k + 2)[0], c.Texts(4*k + 3)[0]))
	}
	want := []string{
		"store: numbers 17 17; texts 17 17",
		"size: numbers 1.5 1.5; texts 1.5 1.5",
		"wait: numbers 90500 90500; durations 90.5 90.5",
		"trip.took: numbers 60 60; durations 60 60",
		"at: times 3600 1970-01-01 01:00:00; times 3600 1970-01-01 06:30:00+05:30",
		"day: numbers 1.728e+08 172800000; dates 2 1970-01-03",
		"stamp: numbers 7200 7200; times 7200 1970-01-01 02:00:00",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	table, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := table.Numbers("wait", "day"); err != nil || !slices.Equal(n.Values, []float32{90500, 172800000}) {
		t.Errorf("the table's numbers are %v, %v", n, err)
	}
	if classes, err := table.Classes("at"); err != nil || classes.Names[0] != "1970-01-01 01:00:00" {
		t.Errorf("the table's classes are %v, %v", classes, err)
	}
}
