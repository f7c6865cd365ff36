package translate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// dataDependent returns the translators of the ONNX operators whose output shape depends on the input values. They
// are evaluated at translation time. If the values come from an inference request, the graph is translated for that
// request.
func dataDependent() family {
	return family{"NonZero": nonZero, "Compress": compress, "Unique": unique, "NonMaxSuppression": suppress}
}

// whole64 returns an int64 constant.
func whole64(s op.Shape, list []int64) Value { return constantOf(onnx.Int64, s, list...) }

// nonZero translates NonZero, which returns the indices of the non-zero elements, with one row per axis.
func nonZero(g *graph, n *onnx.Node) error {
	list, err := g.reals(n, 0)
	if err != nil {
		return err
	}
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	var places []int
	for i, v := range list {
		if v != 0 {
			places = append(places, i)
		}
	}
	out := make([]int64, len(x.Shape)*len(places))
	for a := range x.Shape {
		inner := x.Shape[a+1:].Size()
		for i, p := range places {
			out[a*len(places)+i] = int64(p / inner % x.Shape[a])
		}
	}
	return g.result(n, whole64(op.Shape{len(x.Shape), len(places)}, out), nil)
}

// compress translates Compress, which selects the slices along an axis, or the elements, for which a condition is
// true.
func compress(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	holds, err := g.reals(n, 1)
	if err != nil {
		return err
	}
	a := 0
	if given, ok := n.Attribute("axis").(int64); ok {
		a, err = axis(int(given), len(x.Shape))
	} else {
		x, err = g.reshape(x, op.Shape{x.Shape.Size()})
	}
	if err != nil {
		return err
	}
	var places []int
	for i, v := range holds[:min(len(holds), x.Shape[a])] {
		if v != 0 {
			places = append(places, i)
		}
	}
	v, err := g.take(x, a, places)
	return g.result(n, v, err)
}

// unique translates Unique. It returns the distinct slices, the index of each one's first occurrence, the inverse
// indices, and the counts.
func unique(g *graph, n *onnx.Node) error {
	x, err := g.known(n, 0)
	if err != nil {
		return err
	}
	a := 0
	if given, ok := n.Attribute("axis").(int64); ok {
		a, err = axis(int(given), len(x.Shape))
	} else {
		x, err = g.reshape(x, op.Shape{x.Shape.Size()})
	}
	if err != nil {
		return err
	}
	reals, err := g.as(x, Double)
	if err != nil {
		return err
	}
	list, size, inner := numbers[float64](reals.data), x.Shape[a], x.Shape[a+1:].Size()
	compare := func(i, j int) int {
		for at := 0; at < len(list); at += size * inner {
			if order := slices.Compare(list[at+i*inner:][:inner], list[at+j*inner:][:inner]); order != 0 {
				return order
			}
		}
		return 0
	}
	order := identity(size)
	slices.SortStableFunc(order, compare)
	var firsts []int
	which := make([]int, size) // index in firsts of each slice
	for i, at := range order {
		if i == 0 || compare(order[i-1], at) != 0 {
			firsts = append(firsts, at)
		}
		which[at] = len(firsts) - 1
	}
	rank := identity(len(firsts))
	if integer(n, "sorted", 1) == 0 {
		slices.SortFunc(rank, func(i, j int) int { return cmp.Compare(firsts[i], firsts[j]) })
	}
	places, first := make([]int, len(rank)), make([]int64, len(rank))
	to, back, count := make([]int64, len(rank)), make([]int64, size), make([]int64, len(rank))
	for i, r := range rank {
		places[i], first[i], to[r] = firsts[r], int64(firsts[r]), int64(i)
	}
	for i, r := range which {
		back[i] = to[r]
		count[to[r]]++
	}
	v, err := g.take(x, a, places)
	return errors.Join(err, g.name(n, 0, v), g.name(n, 1, whole64(op.Shape{len(first)}, first)),
		g.name(n, 2, whole64(op.Shape{size}, back)), g.name(n, 3, whole64(op.Shape{len(count)}, count)))
}

// suppress translates NonMaxSuppression. Among boxes that overlap too much, it keeps the one with the highest
// score.
func suppress(g *graph, n *onnx.Node) error {
	boxes, err := g.reals(n, 0)
	if err != nil {
		return err
	}
	scores, err := g.reals(n, 1)
	if err != nil {
		return err
	}
	limits := [3]float64{} // max boxes per class, IoU threshold, score threshold
	for i := range limits {
		if has(n, 2+i) {
			if limits[i], err = g.scalar(n, 2+i); err != nil {
				return err
			}
		}
	}
	s, err := g.in(n, 1)
	if err != nil {
		return err
	}
	if len(s.Shape) != 3 || len(boxes) != s.Shape[0]*s.Shape[2]*4 {
		return fmt.Errorf("%d box coordinates do not match scores of shape %v", len(boxes), s.Shape)
	}
	var chosen []int64
	for b := range s.Shape[0] {
		corners := make([][4]float64, s.Shape[2])
		for i := range corners {
			corners[i] = cornersOf(boxes[(b*len(corners)+i)*4:], integer(n, "center_point_box", 0) != 0)
		}
		for c := range s.Shape[1] {
			of := scores[(b*s.Shape[1]+c)*len(corners):][:len(corners)]
			order := identity(len(corners))
			slices.SortStableFunc(order, func(i, j int) int { return cmp.Compare(of[j], of[i]) })
			var kept []int
			for _, i := range order {
				if float64(len(kept)) >= limits[0] || has(n, 4) && of[i] <= limits[2] {
					break
				}
				if !slices.ContainsFunc(kept, func(k int) bool { return overlap(corners[i], corners[k]) > limits[1] }) {
					kept = append(kept, i)
					chosen = append(chosen, int64(b), int64(c), int64(i))
				}
			}
		}
	}
	return g.result(n, whole64(op.Shape{len(chosen) / 3, 3}, chosen), nil)
}

// cornersOf returns the minimum and maximum coordinates of a box.
func cornersOf(box []float64, centre bool) [4]float64 {
	if centre {
		return [4]float64{box[0] - box[2]/2, box[1] - box[3]/2, box[0] + box[2]/2, box[1] + box[3]/2}
	}
	return [4]float64{min(box[0], box[2]), min(box[1], box[3]), max(box[0], box[2]), max(box[1], box[3])}
}

// overlap returns the intersection over union (IoU) of two boxes.
func overlap(a, b [4]float64) float64 {
	both := max(min(a[2], b[2])-max(a[0], b[0]), 0) * max(min(a[3], b[3])-max(a[1], b[1]), 0)
	all := (a[2]-a[0])*(a[3]-a[1]) + (b[2]-b[0])*(b[3]-b[1]) - both
	if all <= 0 {
		return 0
	}
	return both / all
}
