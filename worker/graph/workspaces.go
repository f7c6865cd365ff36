package graph

import (
	"sync"

	"github.com/gorun-ml/gorun/worker/op"
)

// workspaces is a pool of *op.Workspace.
var workspaces = sync.Pool{New: func() any { return new(op.Workspace) }}
