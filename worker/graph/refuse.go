package graph

import (
	"errors"
	"fmt"
	"strings"

	G "gorgonia.org/gorgonia"
)

// refuse returns an error for the first node that is not supported in training. The error names the user's call.
func refuse(needed G.Nodes) error {
	for _, n := range needed {
		if err := misused(n); err != nil {
			return err
		}
	}
	for _, n := range needed[0].Graph().AllNodes() {
		if typeOf(n) == "letOp" {
			return errors.New("G.Set is not supported: use Net.States and Net.Learn, " + orOwnLoop)
		}
	}
	return nil
}

// orOwnLoop ends the error message for a feature that gorgonia's own VMs compute correctly.
const orOwnLoop = "or keep your own training loop with package dist (docs/guides/porting.md)"

// randomCalls lists the functions that create random nodes, indexed by gorgonia's distribution enum.
var randomCalls = []string{"G.UniformRandomNode", "G.GaussianRandomNode", "G.BinomialRandomNode"}

// misused returns an error if n comes from a gorgonia function that would train incorrectly, such as a clock-seeded
// random node or G.LogSumExp.
func misused(n *G.Node) error {
	switch {
	case typeOf(n) == "randomOp":
		return fmt.Errorf("%s is seeded from the clock, so ranks and runs would differ: feed the random numbers as an input, %s",
			randomCalls[stockNode{n}.field("which").Uint()], orOwnLoop)
	case typeOf(n) == "ctcLossOp":
		if s := childrenOf(n)[0].Shape(); len(s) != 3 || s[1] != 1 {
			return errors.New("G.CTCLoss adds up the rows of a batch, including the padding: " +
				"call it on one row at a time, " + orOwnLoop)
		}
		if G.Reduction(stockNode{n}.field("reduction").Uint()) == G.ReductionMean {
			return errors.New("G.CTCLoss has a wrong gradient with G.ReductionMean: " +
				"use G.ReductionSum and divide by the target's length")
		}
	case isLogSumExp(n):
		return errors.New("G.LogSumExp is wrong in gorgonia, which adds the maximum inside the logarithm: " +
			"subtract G.LogSoftMax(x) from x and take the G.Mean along the axis")
	}
	return nil
}

// isLogSumExp recognizes log(Σ exp(x - max(x)) + max(x)), the formula that G.LogSumExp builds.
func isLogSumExp(n *G.Node) bool {
	plus := argument(n, "ln")
	if plus == nil || functionOf(plus) != "+" {
		return false
	}
	sum, largest := childrenOf(plus)[0], childrenOf(plus)[1]
	if typeOf(sum) != "sumOp" || typeOf(largest) != "maxOp" {
		return false
	}
	minus := argument(childrenOf(sum)[0], "exp")
	return minus != nil && functionOf(minus) == "-" && childrenOf(minus)[1] == largest
}

// refuseGradient returns an error if n, a node that the losses depend on, can't be differentiated.
func refuseGradient(n *G.Node) error {
	switch t := typeOf(n); {
	case t == "yoloOp":
		return errors.New("G.YOLOv3 has no gradient in gorgonia: " +
			"use it for Net.Outputs only, and compute the losses from its input")
	case strings.HasSuffix(t, "DiffOp") && t != "byIndicesOpDiffOp":
		return fmt.Errorf("the losses depend on a result of G.Grad, but %s has no second derivative: "+
			"write the gradient as a formula", t)
	}
	return nil
}
