package steptime

import (
	"testing"
	"time"
)

func TestProfileTable(t *testing.T) {
	spent := []OperatorTime{{"Linear 64×784", 2, 30 * time.Millisecond}, {"ReLU", 1, 5 * time.Millisecond}}
	for range profiled - 2 {
		spent = append(spent, OperatorTime{"Add", 1, 0})
	}
	spent = append(spent, OperatorTime{"Mul", 3, 4 * time.Millisecond}, OperatorTime{"Copy", 1, time.Millisecond})
	got := ProfileTable(spent, 10)
	want := `operator times on rank 0: 4000.0 µs per pass, mean of 10
share   µs      calls  operator
75.0 %  3000.0  2      Linear 64×784
12.5 %  500.0   1      ReLU
`
	for range profiled - 2 {
		want += "0.0 %   0.0     1      Add\n"
	}
	want += "12.5 %  500.0   4      all others\n"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
