package cuda

// A ShardedCrossEntropy is CrossEntropyIndex on one tensor-parallel shard of the classes. The shards call Contribute,
// all-reduce its records, and pass the sums to Join.
type ShardedCrossEntropy struct {
	Logits      Logits // of this shard
	Classes     Shard
	Part, Parts int
	Labels      Pointer
	Saved       Pointer // two values per position, which Join writes and Gradient reads
}

// Contribute writes 2·Parts + 1 values per position to records.
func (e ShardedCrossEntropy) Contribute(s *Stream, records, logits Pointer) error {
	l := e.Logits
	if err := s.Fill(records, 0, l.Rows*l.Positions*(2*e.Parts+1)); err != nil {
		return err
	}
	return s.launch("crossEntropyShard", l.each(), at(records), at(logits), at(e.Labels),
		size(e.Classes.Total), size(e.Classes.From), size(l.Classes), size(e.Part), size(e.Parts), s.device.report())
}

// Join computes the loss of each row from the summed records.
func (e ShardedCrossEntropy) Join(s *Stream, loss, records Pointer) error {
	n := e.Logits.Rows * e.Logits.Positions
	return e.Logits.mean(s, loss, e.Labels, func(each Pointer) error {
		return s.launch("crossEntropyJoin", s.over(n), at(each), at(e.Saved), at(records), at(e.Labels), size(n), size(e.Parts))
	})
}

// Gradient computes the gradient of the shard's logits from g, the gradient of each row's loss.
func (e ShardedCrossEntropy) Gradient(s *Stream, dst, logits, g Pointer) error {
	l := e.Logits
	return s.launch("crossEntropyShardGradient", l.each(), at(dst), at(logits), at(e.Labels), at(g), at(e.Saved),
		size(l.Positions), size(e.Classes.From), size(l.Classes))
}
