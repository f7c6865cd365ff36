package worker

import "github.com/gorun-ml/gorun/internal/cut"

// Cut says which of a whole tensor a rank has. The axis Axis of the shape Whole is Blocks equal blocks,
// and the rank has the rows From to To of each. The zero Cut is a tensor that all parts have alike.
// Take copies a part out of a whole tensor, and Put copies it back.
type Cut = cut.Cut
