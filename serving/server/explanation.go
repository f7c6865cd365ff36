package server

import (
	"math"

	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/v2"
)

// explanation is the JSON form of one row's explain.Explanation in an :explain response.
type explanation struct {
	Method       explain.Method `json:"method"`
	Output       string         `json:"output"`
	Class        string         `json:"class,omitempty"`
	Value        float32        `json:"value"`
	Base         float32        `json:"base"`
	Gap          float32        `json:"gap"`
	Steps        int            `json:"steps,omitempty"`
	Names        []string       `json:"names,omitempty"`
	Attributions []float32      `json:"attributions"`
	HeatMap      []byte         `json:"heat_map,omitempty"`
}

// maxNamed is the default limit on attributions per row in an :explain response that includes feature names. The
// strongest attributions are kept.
const maxNamed = 4096

// formatExplanation converts x to its JSON form. It lists the q.Strongest strongest attributions with their feature
// names or, if q.Strongest is 0, all attributions in input order. In that case feature names are included only if
// named is set, and the list is then cut to the maxNamed strongest if it is longer.
func (s *Server) formatExplanation(x *explain.Explanation, q explainRequest, named bool) (r explanation, err error) {
	number := func(v float64) float32 {
		if !(math.Abs(v) <= math.MaxFloat32) {
			err = &v2.NotFiniteError{Output: x.Output, Value: v}
		}
		return float32(s.round(v))
	}
	r = explanation{
		Method: x.Method, Output: x.Output, Class: x.Class, Steps: x.Steps,
		Value: number(x.Value), Base: number(x.Base), Gap: number(x.Gap), Attributions: []float32{},
	}
	add := func(part int) {
		r.Attributions = append(r.Attributions, number(x.Attributions[part]))
		if named {
			r.Names = append(r.Names, x.Name(part))
		}
	}
	if q.Strongest == 0 && named && len(x.Attributions) > maxNamed {
		q.Strongest = maxNamed
	}
	if q.Strongest == 0 {
		for part := range x.Attributions {
			add(part)
		}
	} else {
		named = true
		for _, part := range x.Strongest(q.Strongest) {
			add(part)
		}
	}
	if err == nil && q.HeatMap {
		r.HeatMap, err = x.HeatMap()
	}
	return r, err
}
