package server

import (
	"math"

	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/v2"
)

// reasoned is an explanation as the route writes it.
type reasoned struct {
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

// mostNamed is how many attributions of a row are written with their names, unless more are asked for.
const mostNamed = 4096

// reasoned has all attributions in the row's order, or the strongest. Only those of a bare array lack names.
func (s *Server) reasoned(x *explain.Explanation, q inquest, named bool) (r reasoned, err error) {
	number := func(v float64) float32 {
		if !(math.Abs(v) <= math.MaxFloat32) {
			err = &v2.NotFiniteError{Output: x.Output, Value: v}
		}
		return float32(s.round(v))
	}
	r = reasoned{
		Method: x.Method, Output: x.Output, Class: x.Class, Steps: x.Steps,
		Value: number(x.Value), Base: number(x.Base), Gap: number(x.Gap), Attributions: []float32{},
	}
	add := func(part int) {
		r.Attributions = append(r.Attributions, number(x.Attributions[part]))
		if named {
			r.Names = append(r.Names, x.Name(part))
		}
	}
	if q.Strongest == 0 && named && len(x.Attributions) > mostNamed {
		q.Strongest = mostNamed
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
