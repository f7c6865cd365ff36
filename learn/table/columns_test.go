package table

import (
	"bytes"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

type mixedRow struct {
	X    float32   `parquet:"x"`
	List []float32 `parquet:"list,list"`
	Town string    `parquet:"town,dict"`
	Y    int32     `parquet:"y"`
	W    float64   `parquet:"w"`
}

// mixedFile returns the path of a Parquet file of random rows, which edit has changed.
func mixedFile(t *testing.T, edit func(rows []mixedRow)) string {
	random, rows := rand.New(rand.NewPCG(1, 1)), make([]mixedRow, 2100)
	for i := range rows {
		rows[i] = mixedRow{X: float32(i), Town: pick(random, "Ulm", "Aue", ""), Y: pick[int32](random, 0, 1, 70), W: random.Float64()}
		for range columnGroup + 1 {
			rows[i].List = append(rows[i].List, float32(random.IntN(5)))
		}
	}
	edit(rows)
	var file bytes.Buffer
	if err := parquet.Write(&file, rows); err != nil {
		t.Fatal(err)
	}
	return saved(t, "a.parquet", file.String())
}

// SkipMissingTarget makes the scanner read row by row.
func TestColumnsGiveTheSameTableAsRows(t *testing.T) {
	path := mixedFile(t, func(rows []mixedRow) {
		rows[1500].List[1], rows[1501].List[2], rows[2099].List[3] = -7, 7, nan()
		rows[2050].List[4], rows[1024].List[columnGroup] = float32(math.Inf(-1)), float32(math.Inf(1))
	})
	var columns [2][]Column
	var rows [2][]string
	for i, skip := range []bool{false, true} {
		learntest.Run(t, 1, func(s *worker.Session) error {
			table, err := Open(s, Options{Target: "y", Weight: "w", Infinite: true, SkipMissingTarget: skip}, path)
			if err != nil {
				return err
			}
			columns[i], rows[i] = append(slices.Clone(table.columns), *table.target), make([]string, table.Rows())
			return spelled(s, table, rows[i])
		})
	}
	if !reflect.DeepEqual(columns[0], columns[1]) {
		t.Errorf("the columns are %v, want %v", columns[0], columns[1])
	}
	for i, want := range rows[1] {
		if rows[0][i] != want {
			t.Fatalf("row %d is %q, want %q", i, rows[0][i], want)
		}
	}
}

func TestBadParquetCellsAreNamedByTheirRow(t *testing.T) {
	o := Options{Target: "y", Weight: "w", pieceBytes: 1 << 10}
	refused(t, `row 1501, column "w"`, opening(o, mixedFile(t, func(rows []mixedRow) { rows[1500].W = -1 })))
	refused(t, `row 2051, column "x"`, opening(o, mixedFile(t, func(rows []mixedRow) { rows[2050].X = float32(math.Inf(1)) })))
}
