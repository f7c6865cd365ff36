package control

import (
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
)

// TestReportsInARow encodes reports with every field set, and decodes the whole encoding and every prefix of it.
func TestReportsInARow(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var want []Report
	var row []byte
	for i := range 20 {
		var one Report
		fields := reflect.ValueOf(&one).Elem()
		for k := range fields.NumField() {
			switch f := fields.Field(k); f.Kind() {
			case reflect.Int:
				f.SetInt(int64(r.Uint64()) >> r.IntN(64))
			case reflect.Uint64:
				f.SetUint(r.Uint64())
			case reflect.Float64:
				f.SetFloat(r.NormFloat64())
			case reflect.Bool:
				f.SetBool(r.IntN(2) == 0)
			case reflect.Pointer:
				if i%3 == 0 {
					one.Values = &Values{"é": r.NormFloat64(), "b": 0}
				}
				if i%5 < 2 {
					one.LeftOut = &Values{"c": 0}
				}
				if i%2 == 0 {
					one.Histograms = &Histograms{{"é", -1, 2, 3, r.NormFloat64(), [Bins]uint16{1, 29: 4096}}, {}}
				}
			case reflect.String:
				f.SetString([]string{"trees", "trees", "", "é", "other"}[(i+k)%5])
			default:
				t.Fatalf("reports have no place for a %v", f.Kind())
			}
		}
		want = append(want, one)
		row = appendReport(row, &one)
	}
	for end := range row {
		for rest, n := row[:end], 0; len(rest) > 0; n++ {
			got, left, ok := cutReport(rest, "m1")
			if !ok {
				break
			}
			if !reflect.DeepEqual(got, want[n]) {
				t.Fatalf("report %d of a row cut to %d bytes is %+v, want %+v", n, end, got, want[n])
			}
			rest = left
		}
	}
	rest, n := row, 0
	for ok := true; ok; n++ {
		var got Report
		if got, rest, ok = cutReport(rest, ""); ok && !reflect.DeepEqual(got, want[n]) {
			t.Fatalf("report %d is %+v, want %+v", n, got, want[n])
		}
	}
	if n != len(want)+1 {
		t.Errorf("%d reports came, want %d", n-1, len(want))
	}
	if _, _, ok := cutReport(appendReport(nil, &Report{WaitMS: math.NaN()}), ""); ok {
		t.Error("a time that is not a number was taken")
	}
}

func BenchmarkReport(b *testing.B) {
	one := Report{Member: "0123456789abcdef", Step: 100000, Loss: 0.123, ComputeMS: 0.5, WaitMS: 0.01}
	b.ReportAllocs()
	var row []byte
	for b.Loop() {
		row = appendReport(row[:0], &one)
		if _, _, ok := cutReport(row, one.Member); !ok {
			b.Fatal("it is malformed")
		}
	}
}
