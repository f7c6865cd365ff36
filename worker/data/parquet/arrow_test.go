package parquet

import (
	"fmt"
	"slices"
	"testing"
)

func TestTypesThatOnlyArrowsSchemaHas(t *testing.T) {
	c, err := OpenCursor("testdata/arrow.parquet")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for leaf := range 2 * len(c.Leaves) {
		if _, err := c.Select(leaf/2, leaf%2 == 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Seek(0); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(1); err != nil {
		t.Fatal(err)
	}
	var got []string
	for k, leaf := range c.Leaves {
		got = append(got, fmt.Sprintf("%s %d %v %s", leaf.Name, leaf.Holds, c.Numbers(2 * k)[0], c.Texts(2*k + 1)[0]))
	}
	want := []string{
		fmt.Sprint("store ", HoldsTexts, " 17 17"),
		fmt.Sprint("wait ", HoldsNumbers, " 90.5 90.5"),
		fmt.Sprint("trip.took ", HoldsNumbers, " 60 60"),
		fmt.Sprint("at ", HoldsTimes, " 3600 1970-01-01 06:30:00+05:30"),
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
