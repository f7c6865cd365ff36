package baseline

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving"
)

// suspiciousRatio is the factor by which the standard deviation must differ from the baseline to cause a warning.
// For comparison, raw pixels are 255 times the normalized values, and meters are 1,000 times kilometers.
const suspiciousRatio = 20

// minValues is the number of values of an input that are needed to compare its scale with the baseline.
const minValues = 100

// Strange returns a warning if the scale of an input is far from the training data's, which suggests wrong units or
// normalization. Otherwise it returns "".
func Strange(before []Distribution, in []serving.Tensor) string {
	var given collection
	given.add(in)
	return strange(before, given.describe())
}

func strange(before, given []Distribution) string {
	for _, now := range given {
		for _, was := range before {
			if was.Name != now.Name || now.Numbers < minValues || now.Quantiles.Least == now.Quantiles.Most || was.Deviation == 0 {
				continue
			}
			if times := now.Deviation / was.Deviation; times > suspiciousRatio || times < 1./suspiciousRatio {
				return fmt.Sprintf("%s has values from %.4g to %.4g, but the model was trained with %.4g to %.4g: "+
					"check that they use the same unit and are scaled exactly once",
					now.Name, now.Quantiles.Least, now.Quantiles.Most, was.Quantiles.Least, was.Quantiles.Most)
			}
		}
	}
	return ""
}
