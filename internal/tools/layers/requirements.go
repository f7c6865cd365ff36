//go:build requirements

package layers

// This file is never built. Its imports keep two requirements in go.mod, which go mod tidy would otherwise remove.
//
// gorgonia's dependencies require old versions of these modules, which still contain packages that have since become
// modules of their own. With those versions, go mod tidy fails with "ambiguous import" in a user's new module.
import (
	_ "cloud.google.com/go/civil"
	_ "google.golang.org/genproto/protobuf/field_mask"
)
