package drift

import "math"

// A column has moved when a distance is both large enough to matter and beyond chance. The first keeps
// a large baseline from alarming at a trifle, the second a small baseline or window from alarming at noise.
const (
	mattersPSI = 0.2
	mattersKS  = 0.1
	// chance is how probable a false alarm may be at one look, over all columns of a version.
	chance = 1e-6
)

// Distance is how far counts are from a baseline's, by two measures.
type Distance struct {
	// PSI is the population stability index: the sum of (p − q)·ln(p/q) over the shares of the ranges.
	PSI float64 `json:"psi"`
	// KS is Kolmogorov and Smirnov's largest gap between cumulative shares. Categories have no order, and
	// theirs is the largest gap between single shares.
	KS float64 `json:"ks"`
}

// distance compares shares, the smaller sample of which has so many rows. Half a row is added to each
// range, because the logarithm of an empty one is infinite.
func distance(was, is []float64, rows int, ordered bool) (d Distance) {
	half, gap := 0.5/float64(rows), 0.0
	for i, q := range was {
		p := is[i]
		d.PSI += (p - q) * math.Log((p+half)/(q+half))
		if !ordered {
			gap = 0
		}
		gap += p - q
		d.KS = max(d.KS, math.Abs(gap))
	}
	return d
}

// limit is the distance beyond which one of so many columns has moved. Both sides are samples, of m and n rows.
//
// Without drift, PSI is about (1/m + 1/n)·χ² with a degree of freedom less than there are ranges (Yurdakul and
// Naranjo 2020). The quantile of χ² is Wilson and Hilferty's, and that of KS Smirnov's. Both measures of
// all columns share the chance evenly (Bonferroni).
func limit(m, n, ranges, columns int) Distance {
	noise, each := 1/float64(m)+1/float64(n), chance/float64(2*columns)
	freedom, z := float64(ranges-1), math.Sqrt2*math.Erfcinv(2*each)
	root := 1 - 2/(9*freedom) + z*math.Sqrt(2/(9*freedom))
	return Distance{
		PSI: max(mattersPSI, noise*freedom*root*root*root),
		KS:  max(mattersKS, math.Sqrt(noise*math.Log(2/each)/2)),
	}
}

// over is the larger of the two measures, as a multiple of its limit.
func (d Distance) over(limit Distance) float64 { return max(d.PSI/limit.PSI, d.KS/limit.KS) }

// shares writes each count's part of their sum to a slice that is as long.
func shares(to []float64, counts []int) []float64 {
	sum := 0
	for _, n := range counts {
		sum += n
	}
	for i, n := range counts {
		to[i] = float64(n) / float64(max(sum, 1))
	}
	return to
}
