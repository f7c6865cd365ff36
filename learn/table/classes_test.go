package table

import (
	"strings"
	"testing"
)

func TestFilesAgreeOnClasses(t *testing.T) {
	csv := func(cells ...string) string {
		return saved(t, "a.tsv", "x\ty\n1\t"+strings.Join(cells, "\n1\t")+"\n")
	}
	strs := func(cells ...string) string {
		return saved(t, "b.jsonl", `{"x":1,"y":"`+strings.Join(cells, "\"}\n"+`{"x":1,"y":"`)+"\"}\n")
	}
	o := Options{Target: "y", Task: Classes}
	rows := func(classes ...string) (want []string) {
		for _, class := range classes {
			want = append(want, "x=1 y="+class)
		}
		return want
	}
	expect(t, 2, rows("true", "false", "true", "false"), opening(o, strs("true", "false"), csv("TRUE", "False")))
	expect(t, 2, rows("True", "False"), opening(o, strs("True", "False")))
	expect(t, 2, rows("1", "2", "1", "2"), opening(o, strs("1", "2"), csv("1.0", "2.0")))
	expect(t, 2, rows("007", "007", "7", "7.0"), opening(o, csv("007"), strs("007", "7", "7.0")))
	expect(t, 2, rows("01/02/2024", "1%", "$5", "02/01/2024", "100%", "€5"), opening(o, csv("01/02/2024", "1%", "$5"), csv("02/01/2024", "100%", "€5")))
	for _, pair := range [][2]string{{"$3,009.50", "3009.5"}, {"12/31/2023", "2023-12-31"}, {"20%", "0.2"}, {"12:30", "12:30:00"}, {"007", "7"}} {
		a, b := csv(pair[0]), csv(pair[1])
		refused(t, "two classes for one value", opening(o, a, b))
		expect(t, 2, rows(pair[:]...), opening(Options{Target: "y", Categories: []string{"y"}}, a, b))
	}
}
