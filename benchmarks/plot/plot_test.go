package plot

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

var update = flag.Bool("update", false, "write the golden files")

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s differs; run with -update and look at the difference. Got:\n%s", path, got)
	}
}

func read(t *testing.T) (*Measured, []Limit) {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("testdata", "raw.csv"))
	if err != nil {
		t.Fatal(err)
	}
	m, err := ReadMeasured(bytes.NewReader(raw), 2)
	if err != nil {
		t.Fatal(err)
	}
	best, err := os.Open(filepath.Join("testdata", "limits.csv"))
	if err != nil {
		t.Fatal(err)
	}
	defer best.Close()
	limits, err := ReadLimits(best, m.Ranks, m.Sizes)
	if err != nil {
		t.Fatal(err)
	}
	return m, limits
}

func TestMeasuredIsTheMedianOfRepeats(t *testing.T) {
	m, limits := read(t)
	if us, ok := m.Time("openmpi-tcp", 4); !ok || us != 16.41 {
		t.Errorf("openmpi-tcp, 4 B: %v, want the median of 22.89, 16.41 and 15.20", us)
	}
	if len(limits) != 3 || limits[0].Times[1<<20] != 49 || !approx.Equal(limits[2].Times[64<<20], 34065, 1) {
		t.Errorf("limits: %v", limits)
	}
}

func TestDrawingsAndTablesLookAsTheyDid(t *testing.T) {
	m, limits := read(t)
	var svg, table bytes.Buffer
	if err := errors.Join(DrawSVG(&svg, AllReduce(m, "gorun", limits)), Table(&table, m, "gorun", limits)); err != nil {
		t.Fatal(err)
	}
	golden(t, "raw.svg", svg.Bytes())
	golden(t, "raw.md", table.Bytes())
}

func TestBadFilesAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"":                         "no measurements",
		"peer,np\n":                "no measurements",
		"a,2\n":                    "line 1: 2 fields: want peer,np",
		"a,two,4,1,1,1\n":          `line 1: np "two"`,
		"a,2,-4,1,1,1\n":           `bytes "-4"`,
		"a,2,4,1,1,0\n":            `median_us "0"`,
		"a,2,4,1,1,NaN\n":          `median_us "NaN"`,
		"a,2,4,1,1,1\na,4,4,1,1,1": "line 2: np 4 after np 2: choose one number of ranks",
	} {
		if _, err := ReadMeasured(strings.NewReader(text), 0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	if _, err := ReadMeasured(strings.NewReader("a,2,4,1,1,1\n"), 8); err == nil || !strings.Contains(err.Error(), "no measurements for 8 ranks") {
		t.Errorf("got %v", err)
	}
	if _, err := ReadLimits(strings.NewReader("loopback TCP both ways,fast,GB/s\n"), 2, nil); err == nil || !strings.Contains(err.Error(), `value "fast"`) {
		t.Errorf("got %v", err)
	}
	if _, err := ReadLimits(strings.NewReader("name,value,unit\n"), 2, nil); err == nil || !strings.Contains(err.Error(), "no entry for") {
		t.Errorf("got %v", err)
	}
}
