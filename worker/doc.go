// Package worker is the API for training programs. It turns a loop over batches into data-parallel training that
// runs on any number of ranks and survives the loss of a rank. By default the global batch is fixed, so each step
// trains on the same samples regardless of the number of ranks.
//
// A minimal program looks like this:
//
//	func main() { worker.Main(run) }
//
//	func run(ctx context.Context) error {
//		state := &worker.State{Model: model, Optimizer: optimizer, Rate: worker.Constant(0.1)}
//		batches := worker.Sampler{Data: images, Batch: 64, Epochs: 3, Seed: 1}
//		return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
//			for step := range s.Steps(batches) {
//				if _, err := s.Train(step); err != nil {
//					return err
//				}
//			}
//			return s.Save("model.safetensors")
//		})
//	}
//
// # Getting started
//
// [Main] parses flags, handles signals and sets the exit status. A [State] holds the model, the optimizer and the
// learning rate schedule. [Run] joins the job and calls the training function with a [Session]. [Session.Steps]
// iterates over the batches of a [Sampler], and [Session.Train] runs one step. Start the program with the gorun
// launcher, or run it directly as a job with a single rank.
//
// Most programs get their [Model] from package model or graph, their [Optimizer] from package optimizer, and their
// [Data] from package data.
//
// # Fault tolerance
//
// A generation is a period during which the set of ranks is fixed. When a rank fails or the job is resized, the
// Session's methods return an error, and the training function should return that error. Run then starts the next
// generation, brings the State up to date on all ranks, and calls the training function again from the top. Steps
// continues after the last step that was applied.
//
// A method described as collective must be called by all ranks in the same order.
//
// # Larger models
//
// Fields of [State] enable gradient accumulation (Accumulate), activation checkpointing (Recompute), optimizer
// sharding (ShardOptimizer), FSDP (ShardParameters), tensor parallelism (Split), pipeline parallelism (Stages) and
// mixed precision (TF32, BFloat16, Wire). They can be combined.
//
// # Custom models and optimizers
//
// Any type that implements [Model] or [Optimizer] can be used. The other interfaces in this package, such as
// [Scorer], [Seeder] and [SparseOptimizer], are optional, and each enables one feature. Algorithms without
// gradients use [Session.Sum]. Programs that train with another framework use [Foreign].
package worker
