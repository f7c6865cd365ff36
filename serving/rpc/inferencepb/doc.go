// Package inferencepb (implementation detail) contains the gRPC messages and service of the Open Inference Protocol,
// generated from inference.proto.
package inferencepb

//go:generate go run ../../../internal/tools/protogen inference.proto google.golang.org/protobuf/cmd/protoc-gen-go google.golang.org/grpc/cmd/protoc-gen-go-grpc
