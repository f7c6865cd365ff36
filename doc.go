// Package gorun is the overview of gorun, a fault-tolerant runtime for distributed training. It exports nothing.
//
// A training program is an ordinary Go program. The command [github.com/gorun-ml/gorun/launcher/gorun] starts it on
// several ranks, on one host or many, and replaces the ranks that fail:
//
//	gorun -np 4 train.go
//
// To write a new program, start with [github.com/gorun-ml/gorun/worker]. To port a gorgonia program that has its own
// training loop, start with [github.com/gorun-ml/gorun/worker/dist]. The [documentation] has tutorials and guides.
//
// The module's packages are of three kinds, and most programs need only the first. Programs written for an earlier
// release keep compiling, whichever kind they import.
//
// # User API
//
// Training:
//
//   - [github.com/gorun-ml/gorun/worker]: the training loop, with recovery and parallelism
//   - [github.com/gorun-ml/gorun/worker/dist]: data parallelism for a program's own gorgonia loop
//   - [github.com/gorun-ml/gorun/worker/nn]: neural network layers
//   - [github.com/gorun-ml/gorun/worker/model]: trainable models from layers
//   - [github.com/gorun-ml/gorun/worker/graph]: trainable models from gorgonia graphs
//   - [github.com/gorun-ml/gorun/worker/optimizer]: SGD, Adam and other optimizers
//   - [github.com/gorun-ml/gorun/worker/pretrained]: pretrained models and LoRA
//   - [github.com/gorun-ml/gorun/worker/imported]: ONNX models as layers
//   - [github.com/gorun-ml/gorun/worker/checkpoint]: reading and writing checkpoints
//   - [github.com/gorun-ml/gorun/collective]: all-reduce and the other collectives
//   - [github.com/gorun-ml/gorun/kernels]: typed vectors and element types
//   - [github.com/gorun-ml/gorun/launcher]: launching a job from Go
//
// Data:
//
//   - [github.com/gorun-ml/gorun/worker/data]: the dataset interface
//   - [github.com/gorun-ml/gorun/worker/data/csv]: CSV files
//   - [github.com/gorun-ml/gorun/worker/data/idx]: IDX files
//   - [github.com/gorun-ml/gorun/worker/data/images]: image directories
//   - [github.com/gorun-ml/gorun/worker/data/npy]: NumPy files
//   - [github.com/gorun-ml/gorun/worker/data/parquet]: Parquet files
//   - [github.com/gorun-ml/gorun/worker/data/safetensors]: safetensors files
//   - [github.com/gorun-ml/gorun/worker/data/tokens]: tokenizers and token sequences
//
// Export and inference:
//
//   - [github.com/gorun-ml/gorun/serving/export]: saving a trained network as a bundle
//   - [github.com/gorun-ml/gorun/serving/bundle]: reading and writing bundles
//   - [github.com/gorun-ml/gorun/serving]: the types that inference code shares
//   - [github.com/gorun-ml/gorun/serving/engine]: running ONNX models
//   - [github.com/gorun-ml/gorun/serving/generate]: text generation
//   - [github.com/gorun-ml/gorun/serving/chat]: chat templates
//   - [github.com/gorun-ml/gorun/serving/texts]: converting text to model inputs
//
// Tabular data:
//
//   - [github.com/gorun-ml/gorun/learn/table]: reading tables across ranks
//   - [github.com/gorun-ml/gorun/learn/encode]: preprocessing columns
//   - [github.com/gorun-ml/gorun/learn/trees]: gradient-boosted trees
//   - [github.com/gorun-ml/gorun/learn/linear]: linear and logistic regression
//   - [github.com/gorun-ml/gorun/learn/cluster]: k-means
//   - [github.com/gorun-ml/gorun/learn/factors]: PCA and truncated SVD
//   - [github.com/gorun-ml/gorun/learn/neighbours]: nearest-neighbor search
//   - [github.com/gorun-ml/gorun/learn]: saving these models as bundles
//
// The datasets of the examples:
//
//   - [github.com/gorun-ml/gorun/examples/mnist/digits]: MNIST
//   - [github.com/gorun-ml/gorun/examples/fashion/clothes]: Fashion-MNIST
//   - [github.com/gorun-ml/gorun/examples/opticks/book]: Newton's Opticks
//   - [github.com/gorun-ml/gorun/examples/spam/mails]: the SpamAssassin corpus
//
// # Extension points
//
// Custom operators and optimizers:
//
//   - [github.com/gorun-ml/gorun/worker/op]: the operator interface and the built-in operators
//   - [github.com/gorun-ml/gorun/worker/op/optest]: tests for an operator
//   - [github.com/gorun-ml/gorun/worker/program]: compiling operators into a step
//   - [github.com/gorun-ml/gorun/worker/cukernel]: launching custom CUDA kernels
//   - [github.com/gorun-ml/gorun/kernels/vec]: activation, softmax and normalization kernels
//   - [github.com/gorun-ml/gorun/kernels/gemm]: matrix multiplication kernels
//   - [github.com/gorun-ml/gorun/kernels/conv]: convolution kernels
//   - [github.com/gorun-ml/gorun/kernels/optim]: optimizer kernels
//   - [github.com/gorun-ml/gorun/kernels/cuda]: GPU kernels
//   - [github.com/gorun-ml/gorun/kernels/cuda/cudatest]: a fake CUDA driver
//
// Custom collective algorithms and transports:
//
//   - [github.com/gorun-ml/gorun/topology]: building and verifying algorithms
//   - [github.com/gorun-ml/gorun/collective/collectivetest]: ranks as goroutines in a test
//   - [github.com/gorun-ml/gorun/collective/transport]: the transport interface
//   - [github.com/gorun-ml/gorun/collective/transport/tcp]: the transport between hosts
//   - [github.com/gorun-ml/gorun/collective/transport/shm]: the transport within a host
//   - [github.com/gorun-ml/gorun/collective/transport/inproc]: the transport within a process
//   - [github.com/gorun-ml/gorun/collective/transport/faulty]: fault injection
//   - [github.com/gorun-ml/gorun/collective/transport/transporttest]: tests for a transport
//
// Custom learners:
//
//   - [github.com/gorun-ml/gorun/serving/onnx]: reading and writing ONNX graphs
//   - [github.com/gorun-ml/gorun/learn/learntest]: running a learner in a test
//
// # Implementation
//
// These packages implement the gorun command, the Python bindings and the packages above. They are public only because
// earlier releases published them, and they gain no new exported names. Avoid them in new programs.
//
//	benchmarks/allreduce/bench   benchmarks/plot
//
//	kernels/cuda/src             kernels/gemm/openblas
//
//	launcher/cgroup              launcher/cluster             launcher/hosts
//	launcher/job                 launcher/joblist             launcher/journal
//	launcher/kube                launcher/machine             launcher/membership
//	launcher/private             launcher/process             launcher/queue
//	launcher/reach               launcher/steer               launcher/sweep
//	launcher/trace               launcher/view                launcher/view/mlflow
//	launcher/view/notify         launcher/view/otel           launcher/view/page
//	launcher/view/runs           launcher/view/scalars        launcher/view/tensorboard
//	launcher/words
//
//	python/group                 python/rank
//
//	serving/access               serving/audit                serving/baseline
//	serving/canary               serving/drift                serving/engine/onnxruntime
//	serving/evaluate             serving/explain              serving/follow
//	serving/image                serving/kept                 serving/loader
//	serving/onnx/onnxpb          serving/predict              serving/promotion
//	serving/quantize             serving/queue                serving/registry
//	serving/repository           serving/rows                 serving/rpc
//	serving/rpc/inferencepb      serving/server               serving/signature
//	serving/tabular              serving/trace                serving/v2
//
//	worker/data/mapped           worker/device                worker/probe
//	worker/translate
//
// [documentation]: https://github.com/gorun-ml/gorun/blob/main/docs/README.md
package gorun
