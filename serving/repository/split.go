package repository

import (
	"fmt"
	"strconv"
	"strings"
)

// ParseSplit parses a traffic split of the form MODEL=VERSION:WEIGHT,…
func ParseSplit(text string) (model string, shares []Share, err error) {
	model, list, _ := strings.Cut(strings.TrimSpace(text), "=")
	for part := range strings.SplitSeq(list, ",") {
		number, weight, _ := strings.Cut(part, ":")
		n, err := strconv.Atoi(number)
		w, err2 := strconv.Atoi(weight)
		if err != nil || err2 != nil {
			return "", nil, fmt.Errorf("%q: want MODEL=VERSION:WEIGHT,..., as in digits=1:90,2:10", text)
		}
		shares = append(shares, Share{Version: n, Weight: w})
	}
	return model, shares, nil
}
