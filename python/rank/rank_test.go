package rank

import "testing"

func TestPlacesOnUnevenHosts(t *testing.T) {
	hosts := [][]int{{0, 4}, {1}, {2, 3}}
	for _, want := range []Place{
		{Rank: 1, Size: 5, LocalRank: 0, LocalSize: 1, CrossRank: 1, CrossSize: 3},
		{Rank: 3, Size: 5, LocalRank: 1, LocalSize: 2, CrossRank: 1, CrossSize: 2},
		{Rank: 4, Size: 5, LocalRank: 1, LocalSize: 2, CrossRank: 0, CrossSize: 2},
	} {
		if got := placeOf(hosts, want.Rank); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
