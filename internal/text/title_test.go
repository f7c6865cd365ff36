package text

import (
	"strings"
	"testing"
)

func TestTitle(t *testing.T) {
	for table, want := range map[string]int{ // | separates rows
		"Exported:,2024-01-31|a,b,c|x,1,2":                1,
		"Exported:,2024-01-31|a,b|x,y":                    1,
		"Exported,2024-01-31||a,b|1,2":                    2,
		"Sales|Author:,Ann|a,b,c|x,y,z":                   2,
		"Report,Sales|Author,Ann||a,b|1,2":                3,
		"Exported,2024-01-31,Ann||a,b,c|x,1,2":            2,
		"Report,Sales|a,b,c|x,1,2":                        1,
		",Sales,,,Ann||town,2023,2024|x,1,2":              2,
		"From:,2024-01-01,To:,2024-02-01|a,b,c,d|x,1,2,3": 1,

		"a,b|x,y|z,w":              0,
		"a,b||x,y|z,w":             0,
		"a,b|x,y,z|u,v,w":          0, // a column without a name
		"Name:,Age:|Ann,3":         0,
		"Question:,Answer|x,y|z,w": 0,
		"town,2024-01-31|x,1|y,2":  0,
		"a,b|kg,m|1,2":             0, // headers of two rows
		"id,size|,low,high|a,1,2":  0,
		"1,2,||a,b,c|3,4,5":        0,
	} {
		var rows [][]string
		for row := range strings.SplitSeq(table, "|") {
			rows = append(rows, strings.Split(row, ","))
		}
		if got := Title(rows); got != want {
			t.Errorf("%s has %d title rows, want %d", table, got, want)
		}
	}
}
