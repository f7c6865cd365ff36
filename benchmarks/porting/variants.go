package main

import (
	"fmt"
	"io"
	"strings"

	"gorgonia.org/tensor"
)

// port says how much of gorun a program uses.
type port int

const (
	unchanged      port = iota // gorgonia alone, with gonum's BLAS
	tapeMachine                // dist with G.NewTapeMachine
	machine                    // dist with job.Machine
	float32Machine             // dist with job.Float32Machine
	rewritten                  // graph.New under worker.Run
)

type variant struct {
	name     string
	port     port
	dtype    tensor.Dtype
	launched bool // by gorun; only then does dist take a snapshot after each step
}

// variants lists each unchanged program before those that are compared with it.
var variants = []variant{
	{"unchanged-f32", unchanged, tensor.Float32, false},
	{"tape-f32", tapeMachine, tensor.Float32, true},
	{"machine-f32", machine, tensor.Float32, true},
	{"machine-f32-standalone", machine, tensor.Float32, false},
	{"graph-f32", rewritten, tensor.Float32, true},
	{"unchanged-f64", unchanged, tensor.Float64, false},
	{"machine-f64", machine, tensor.Float64, true},
	{"float32machine-f64", float32Machine, tensor.Float64, true},
}

func findVariant(name string) (variant, error) {
	var names []string
	for _, v := range variants {
		if v.name == name {
			return v, nil
		}
		names = append(names, v.name)
	}
	return variant{}, fmt.Errorf("-variant %s: want one of %s", name, strings.Join(names, ", "))
}

// compareVariants prints the cost of a step in each variant, and its speedup over the unchanged program.
func (r runner) compareVariants(w io.Writer) error {
	fmt.Fprintln(w, "model,variant,cpu_ms,wall_ms,allocations,cpu_speedup,wall_speedup")
	for _, model := range []string{"mlp", "convnet"} {
		var commands []command
		for _, v := range variants {
			// GOMAXPROCS also limits gonum's BLAS and the garbage collector to one thread.
			c := command{"env", "GOMAXPROCS=1"}
			if v.launched {
				c = append(c, r.gorun, "-np", "1", "--threads", "1")
			}
			commands = append(commands, append(c, r.program, "-model", model, "-variant", v.name, "-time", r.duration.String()))
		}
		results, err := r.interleave(commands...)
		if err != nil {
			return err
		}
		var base result
		for i, v := range variants {
			got := results[i]
			if v.port == unchanged {
				base = got
			}
			fmt.Fprintf(w, "%s,%s,%.3f,%.3f,%.1f,%.2f,%.2f\n",
				model, v.name, got.CPU, got.Wall, got.Allocations, base.CPU/got.CPU, base.Wall/got.Wall)
		}
	}
	return nil
}
