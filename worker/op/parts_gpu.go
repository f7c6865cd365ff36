package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Leave and CrossEntropyPart have no Launch method, because they communicate. Package offload runs them.

// Launch copies the operand on a GPU, unless the result already shares its memory.
func (Enter) Launch(c *Launch) error { return c.copy(c.In[0].At) }

// Launch runs the operator on a GPU, with one copy per block.
func (k Keep) Launch(c *Launch) error { return k.launchCopies(c.On, c.In[0], c.Out, false) }

// Launch runs the operator on a GPU, with one copy per block.
func (s Spread) Launch(c *Launch) error {
	if err := c.On.Fill(c.Out.At, 0, c.Out.Shape.Size()); err != nil {
		return err
	}
	return Keep(s).launchCopies(c.On, c.Out, c.In[0], true)
}

// launchCopies copies the shard's elements from whole to part, or from part to whole if spread is set.
func (k Keep) launchCopies(on *cuda.Stream, whole, part Place, spread bool) error {
	outer, inner := whole.Shape[:k.Axis].Size(), whole.Shape[k.Axis+1:].Size()
	for _, block := range k.Blocks.at[:k.Blocks.n] {
		unit := block / k.Units * inner
		dst, src, n := part.At, whole.At.At(k.From*unit), (k.To-k.From)*unit
		rows := cuda.Axis{Size: outer, To: alongAxis(part.Shape, k.Axis), From: alongAxis(whole.Shape, k.Axis)}
		if spread {
			dst, src, rows.To, rows.From = src, dst, rows.From, rows.To
		}
		if err := cuda.Arrange(on, dst, src, rows, cuda.Axis{Size: n, To: 1, From: 1}); err != nil {
			return err
		}
		whole.At, part.At = whole.At.At(k.Units*unit), part.At.At(n)
	}
	return nil
}

// Launch runs the operator on a GPU.
func (e EmbeddingPart) Launch(c *Launch) error {
	table := cuda.Table{Outer: 1, Size: c.In[0].Shape[0], Inner: last(c.Out.Shape)}
	return cuda.GatherShard(c.On, c.Out.At, c.In[0].At, c.In[1].At, c.In[1].Shape.Size(), table, cuda.Shard{From: e.From, Total: e.Rows}, e.Half)
}

func (e embeddingPartGradient) Launch(c *Launch) error {
	return cuda.ScatterShard(c.On, c.Out.At, c.In[1].At, c.In[0].At, c.In[0].Shape.Size(), tableOf(c.Out.Shape, 0), cuda.Shard{From: e.From, Total: e.Rows})
}

func (e crossEntropyPartGradient) Launch(c *Launch) error {
	loss := cuda.ShardedCrossEntropy{Logits: logitsOf(c.In[0].Shape), Classes: cuda.Shard{From: e.From, Total: e.Classes}, Labels: c.In[1].At, Saved: c.Saved}
	return loss.Gradient(c.On, c.Out.At, c.In[0].At, c.In[2].At)
}
