package server

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"sync"

	"google.golang.org/grpc/codes"
	_ "google.golang.org/grpc/encoding/gzip" // packs answers to those who pack their requests
	grpcstatus "google.golang.org/grpc/status"
)

// An inflater decompresses gzip-compressed gRPC messages within the server's memory limit. The gRPC library would
// decompress them before authentication, into memory that is not counted, so a few bytes from an unauthenticated
// client could expand to megabytes. The library is therefore set up to pass them through unchanged.
type inflater struct {
	bodies *bodies
	most   int64    // limit on one message, in bytes
	open   sync.Map // destination request → *inflated
}

// inflated records the memory used by a decompressed gRPC message, and any error from decompressing it.
type inflated struct {
	bytes int64
	err   error // to return to the client
}

// asIs is a gRPC decompressor that passes gzip messages through unchanged, so that the inflater can decompress them
// within the server's memory limit.
type asIs struct{}

// Do returns the message unchanged.
func (asIs) Do(r io.Reader) ([]byte, error) { return io.ReadAll(r) }

// Type returns the name of the encoding.
func (asIs) Type() string { return "gzip" }

// Unpack decompresses a gRPC message that will be decoded into request. An uncompressed message, which never starts
// with the gzip magic number, is returned unchanged. The memory is counted until the request ends or Drop is
// called. A decompression error is stored, and the interceptor returns it to the client.
func (p *inflater) Unpack(message []byte, request any) []byte {
	if !bytes.HasPrefix(message, []byte{0x1f, 0x8b}) {
		return message
	}
	all := new(inflated)
	p.open.Store(request, all)
	from, err := gzip.NewReader(bytes.NewReader(message))
	var out bytes.Buffer
	for err == nil {
		before := int64(out.Cap())
		out.Grow(int(min(max(int64(out.Len()), maxPrealloc), p.most)))
		more := int64(out.Cap()) - before
		all.bytes += more
		if p.bodies.held.Add(more) > p.bodies.most {
			err = grpcstatus.Error(codes.Unavailable, errBodies.Error())
			break
		}
		_, err = io.CopyN(&out, from, int64(out.Available()))
		if int64(out.Len()) > p.most {
			err = grpcstatus.Errorf(codes.ResourceExhausted, "the message exceeds %d bytes after decompression", p.most)
		}
	}
	if errors.Is(err, io.EOF) {
		return out.Bytes()
	}
	if _, told := grpcstatus.FromError(err); !told {
		err = grpcstatus.Errorf(codes.InvalidArgument, "the message is not gzip: %v", err)
	}
	all.err = err
	return nil
}

// Drop subtracts the decompressed message of a gRPC request from the server's count of request memory. It is called
// if the message could not be decoded.
func (p *inflater) Drop(request any) {
	if all := p.take(request); all != nil {
		p.bodies.held.Add(-all.bytes)
	}
}

// take removes and returns the memory use and error that Unpack recorded for a gRPC request. It returns nil if the
// message was not compressed.
func (p *inflater) take(request any) *inflated {
	all, ok := p.open.LoadAndDelete(request)
	if !ok {
		return nil
	}
	return all.(*inflated)
}
