package drift

import "math"

// A column has drifted when a distance is both large enough to matter and statistically significant. The first
// condition avoids alarms about tiny shifts with a large baseline. The second avoids alarms about noise with a
// small baseline or window.
const (
	mattersPSI = 0.2
	mattersKS  = 0.1
	// chance is the allowed probability of a false alarm per check, over all columns of a version.
	chance = 1e-6
)

// A Distance measures in two ways how far a distribution is from the baseline.
type Distance struct {
	// PSI is the population stability index: the sum of (p − q)·ln(p/q) over the bins' fractions.
	PSI float64 `json:"psi"`
	// KS is the Kolmogorov-Smirnov statistic: the largest difference between the cumulative distributions. For
	// categories, which have no order, it is the largest difference in any single bin.
	KS float64 `json:"ks"`
}

// distance compares two distributions, given as fractions per bin. rows is the size of the smaller sample. Half a
// row is added to each bin, because an empty bin would make the logarithm infinite.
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

// limit returns the PSI and KS thresholds above which a column counts as drifted. m and n are the sizes of the two
// compared samples, ranges is the number of histogram bins, and columns is the number of columns being monitored.
//
// Without drift, PSI is approximately (1/m + 1/n)·χ² with ranges−1 degrees of freedom (Yurdakul and Naranjo 2020).
// The χ² quantile uses the Wilson-Hilferty approximation, and the KS quantile uses Smirnov's. The false alarm
// probability is divided evenly among both measures of all columns (Bonferroni correction).
func limit(m, n, ranges, columns int) Distance {
	noise, each := 1/float64(m)+1/float64(n), chance/float64(2*columns)
	freedom, z := float64(ranges-1), math.Sqrt2*math.Erfcinv(2*each)
	root := 1 - 2/(9*freedom) + z*math.Sqrt(2/(9*freedom))
	return Distance{
		PSI: max(mattersPSI, noise*freedom*root*root*root),
		KS:  max(mattersKS, math.Sqrt(noise*math.Log(2/each)/2)),
	}
}

// over returns the larger of the ratios of PSI and KS to their thresholds in limit. A result above 1 indicates
// drift.
func (d Distance) over(limit Distance) float64 { return max(d.PSI/limit.PSI, d.KS/limit.KS) }

// shares converts histogram counts to fractions of their total. It stores them in the first argument, which must be
// as long as counts, and returns it.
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
