package checkpoint

import "testing"

func TestSplit(t *testing.T) {
	for address, want := range map[string]struct {
		archive string
		step    int
		ok      bool
	}{
		"ck/step-000000120":         {"ck", 120, true},
		"ck/step-000000120/":        {"ck", 120, true},
		"step-000000007":            {".", 7, true},
		"/step-000000007":           {"/.", 7, true},
		"s3://b/run/step-000000001": {"s3://b/run", 1, true},
		"az://step-000000001":       {},
		"file:///ck/step-000000001": {"/ck", 1, true},
		"s3://step-000000001":       {}, // a bucket's name
		"ck":                        {},
		"ck/step-12":                {},
		"":                          {},
	} {
		if archive, step, ok := Split(address); archive != want.archive || step != want.step || ok != want.ok {
			t.Errorf("Split(%q) = %q, %d, %v, want %v", address, archive, step, ok, want)
		}
	}
}
