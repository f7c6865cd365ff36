package graph

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"sync"

	G "gorgonia.org/gorgonia"
)

// G.AveragePool1D builds exactly the node that G.MaxPool1D builds, so a graph doesn't show which of them was
// called. The executable does, since the linker keeps the names of only those functions that a program uses.

// pools1D is which of the two functions a program uses.
type pools1D struct{ average, max bool }

var linkedPools = sync.OnceValue(func() pools1D {
	path, err := os.Executable()
	if err != nil {
		return pools1D{}
	}
	file, _ := os.ReadFile(path) // nothing is known of an executable that can't be read
	return pools1D{links(file, "AveragePool1D"), links(file, "MaxPool1D")}
})

// links reports whether an executable has a function of gorgonia's. The name is assembled at run time,
// or else it would be found in this code.
func links(executable []byte, function string) bool {
	return bytes.Contains(executable, append(append([]byte("gorgonia.org/gorgonia."), function...), 0))
}

// checkPools1D refuses a pool that G.AveragePool1D has made. It returns a notice if G.MaxPool1D may have made it.
func checkPools1D(needed G.Nodes) (notice string, err error) {
	found := slices.ContainsFunc(needed, func(n *G.Node) bool {
		if typeOf(n) != "maxPoolOp" {
			return false
		}
		p := poolOf(stockNode{n})
		return p.kernel[0] == 1 && p.stride[0] == 1 && p.before[0] == 0 && !stockNode{n}.field("explicitPadding").Bool()
	})
	const fault = "G.AveragePool1D computes a maximum in gorgonia, and this program uses it: " +
		"call G.AveragePool2D with a kernel of 1 × k"
	switch {
	case !found || !linkedPools().average:
		return "", nil
	case linkedPools().max:
		return fault, nil
	}
	return "", errors.New(fault)
}
