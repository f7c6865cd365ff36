// Command train trains a generative adversarial network with its own gorgonia loop:
//
//	gorun -np 3 examples/gan/train.go
//
// The generator learns to turn noise into points on a circle. The generator and the critic each have their own
// gorgonia graph, tape machine and solver, in float64. Only the lines that use the variables job or b, from package
// dist, are specific to distributed training.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"math/rand/v2"

	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/dist"
	"github.com/gorun-ml/gorun/worker/graph"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

const (
	samples = 6000
	batch   = 50
	hidden  = 32
	radius  = 2.0
)

var (
	epochs = flag.Int("epochs", 30, "number of training epochs")
	save   = flag.String("save", "", "bundle `directory` to add the generator to")
)

func main() {
	flag.Parse()
	job := dist.Init()
	defer job.Close()

	random := rand.New(rand.NewPCG(1, 2))
	points := circle(random)
	generator, critic := newNetwork(random, "generator", 2), newNetwork(random, "critic", 1)
	d, g := newPlayer(generator, critic, true), newPlayer(generator, critic, false)

	criticSolver := job.Solver(G.NewAdamSolver(G.WithLearnRate(0.004), G.WithBeta1(0.5)), d.learnables)
	generatorSolver := job.Solver(G.NewAdamSolver(G.WithLearnRate(0.001), G.WithBeta1(0.5)), g.learnables)
	for _, b := range job.Batches(samples, batch, *epochs) {
		check(G.Let(d.real, matrix(points[2*b.Start:2*b.End])))
		check(d.step(criticSolver, b.Rand))
		check(g.step(generatorSolver, b.Rand))
		job.Loss(d.loss)
		job.Report("generator_loss", g.loss.Data().(float64))
	}

	if job.Rank() != 0 {
		return
	}
	mean, deviation := g.radii(random)
	fmt.Printf("generated points have radius %.4f ± %.4f; the data has %v\n", mean, deviation, radius)
	if *save != "" {
		_, err := export.Save(*save, export.Trained{Net: graph.Between(G.Nodes{g.noise}, G.Nodes{g.fake})})
		check(err)
	}
}

func check(err error) {
	if err != nil {
		log.Panic(err) // unlike log.Fatal, this lets job.Close save a checkpoint
	}
}

// circle returns the training data: x and y of each sample.
func circle(random *rand.Rand) (points []float64) {
	for range samples {
		y, x := math.Sincos(2 * math.Pi * random.Float64())
		points = append(points, radius*x, radius*y)
	}
	return points
}

// matrix returns a batch of points. It copies them, because gorgonia may overwrite its inputs.
func matrix(points []float64) *tensor.Dense {
	return tensor.New(tensor.WithShape(batch, 2), tensor.WithBacking(append([]float64{}, points...)))
}

func normal(random *rand.Rand, n int, deviation float64) []float64 {
	values := make([]float64, n)
	for i := range values {
		values[i] = deviation * random.NormFloat64()
	}
	return values
}

// network holds the weights and biases of a perceptron. Both graphs use the same tensors.
type network struct {
	name    string
	tensors []*tensor.Dense
}

func newNetwork(random *rand.Rand, name string, outputs int) network {
	n := network{name: name}
	for _, layer := range [][2]int{{2, hidden}, {hidden, hidden}, {hidden, outputs}} {
		in, out := layer[0], layer[1]
		n.tensors = append(n.tensors,
			tensor.New(tensor.WithShape(in, out), tensor.WithBacking(normal(random, in*out, 1/math.Sqrt(float64(in))))),
			tensor.New(tensor.WithShape(1, out), tensor.WithBacking(normal(random, out, 0.1))))
	}
	return n
}

// nodes adds the network's tensors to a graph.
func (n network) nodes(g *G.ExprGraph) (nodes G.Nodes) {
	for i, t := range n.tensors {
		nodes = append(nodes, G.NodeFromAny(g, t, G.WithName(fmt.Sprint(n.name, ".", i))))
	}
	return nodes
}

// apply adds a perceptron's forward pass to the graph of x.
func apply(weights G.Nodes, x *G.Node) *G.Node {
	ones := G.NewMatrix(x.Graph(), G.Float64, G.WithShape(batch, 1), G.WithName("ones"), G.WithInit(G.Ones()))
	for i := 0; i < len(weights); i += 2 {
		if i > 0 {
			x = G.Must(G.Tanh(x))
		}
		x = G.Must(G.Add(G.Must(G.Mul(x, weights[i])), G.Must(G.Mul(ones, weights[i+1]))))
	}
	return x
}

// A player holds the gorgonia graph and tape machine that train one of the GAN's two networks, the generator or the
// critic.
type player struct {
	noise, real, fake *G.Node
	learnables        G.Nodes
	loss, generated   G.Value
	vm                G.VM
}

func newPlayer(generator, critic network, trainsCritic bool) *player {
	g := G.NewGraph()
	p := &player{noise: G.NewMatrix(g, G.Float64, G.WithShape(batch, 2), G.WithName("noise"))}
	generatorNodes, criticNodes := generator.nodes(g), critic.nodes(g)
	p.fake = apply(generatorNodes, p.noise)
	// distance is the least-squares GAN loss (Mao et al., 2017): the mean squared difference between target and the
	// critic's scores for x.
	distance := func(x *G.Node, target float64) *G.Node {
		return G.Must(G.Mean(G.Must(G.Square(G.Must(G.Sub(apply(criticNodes, x), G.NewConstant(target)))))))
	}
	var cost *G.Node
	if trainsCritic {
		p.real = G.NewMatrix(g, G.Float64, G.WithShape(batch, 2), G.WithName("real"))
		cost, p.learnables = G.Must(G.Add(distance(p.real, 1), distance(p.fake, -1))), criticNodes
	} else {
		cost, p.learnables = distance(p.fake, 1), generatorNodes
	}
	G.Read(cost, &p.loss)
	G.Read(p.fake, &p.generated)
	_, err := G.Grad(cost, p.learnables...)
	check(err)
	p.vm = G.NewTapeMachine(g, G.BindDualValues(p.learnables...))
	return p
}

// run samples a new batch of noise and executes the graph on it.
func (p *player) run(random *rand.Rand) error {
	p.vm.Reset()
	return errors.Join(G.Let(p.noise, matrix(normal(random, 2*batch, 1))), p.vm.RunAll())
}

func (p *player) step(solver G.Solver, random *rand.Rand) error {
	if err := p.run(random); err != nil {
		return err
	}
	return solver.Step(G.NodesToValueGrads(p.learnables))
}

// radii returns the mean and the standard deviation of the distance of generated points from the origin.
func (p *player) radii(random *rand.Rand) (mean, deviation float64) {
	const batches = 20
	var squares float64
	for range batches {
		check(p.run(random))
		points := p.generated.Data().([]float64)
		for i := 0; i < len(points); i += 2 {
			r := math.Hypot(points[i], points[i+1])
			mean += r / (batches * batch)
			squares += r * r / (batches * batch)
		}
	}
	return mean, math.Sqrt(squares - mean*mean)
}
