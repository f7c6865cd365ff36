package text

import "testing"

func TestMoments(t *testing.T) {
	const day = 1706659200 // 31 January 2024
	for field, want := range map[string]float64{
		"2024-01-31": day, "2024/01/31": day, "31.01.2024": day, "31.01.2024 01:30": day + 5400, "2024-01-31T01:30:00+01:00": day + 1800,
		"01/02/2024": -1, "01.31.2024": -1, "30.02.2024": -1, "31.01": -1, "12.5": -1,
	} {
		if got, _, ok := Moment(field); ok != (want >= 0) || ok && got != want {
			t.Errorf("%s: %v, %v; want %v", field, got, ok, want)
		}
	}
}
