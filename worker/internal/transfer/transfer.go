// Package transfer copies replicated state between ranks that don't know its size in advance. All its functions are
// collective. They receive into new memory, so an interrupted transfer changes no rank's state.
package transfer

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
)

// Bytes returns a copy of root's data on all ranks.
func Bytes[T string | []byte](c *collective.Comm, root int, data T) (T, error) {
	length := []int64{int64(len(data))}
	if err := c.Broadcast(kernels.Of(length), root); err != nil || length[0] == 0 {
		return T(""), err
	}
	received := shardstore.Aligned(int(length[0]))
	copy(received, data)
	err := c.Broadcast(kernels.Of(received), root)
	return T(received), err
}

// Value returns a copy of root's value on all ranks. The value is sent as JSON.
func Value[T any](c *collective.Comm, root int, value T) (received T, err error) {
	text, err := json.Marshal(value)
	if err != nil {
		return received, err
	}
	if text, err = Bytes(c, root, text); err != nil {
		return received, err
	}
	err = json.Unmarshal(text, &received)
	return received, err
}

// tensor is worker.Tensor or checkpoint.Tensor.
type tensor interface {
	~struct {
		Name  string
		Shape []int
		Data  kernels.Vector
	}
}

// Tensors returns root's tensors on all ranks. On root, the result shares their memory.
func Tensors[T tensor](c *collective.Comm, root int, tensors []T) (received []T, err error) {
	err = EachTensor(c, root, tensors, func(t T) { received = append(received, t) })
	return received, err
}

// EachTensor is like Tensors, but passes each tensor to receive as it arrives.
func EachTensor[T tensor](c *collective.Comm, root int, tensors []T, receive func(T)) error {
	type header struct {
		Name  string
		Shape []int
		Type  kernels.Type
		Bytes int
	}
	headers := make([]header, len(tensors))
	for i := range tensors {
		t := checkpoint.Tensor(tensors[i])
		headers[i] = header{t.Name, t.Shape, t.Data.Type, len(t.Data.Bytes)}
	}
	headers, err := Value(c, root, headers)
	if err != nil {
		return err
	}
	for i, h := range headers {
		var t checkpoint.Tensor
		if c.Rank() == root {
			t = checkpoint.Tensor(tensors[i])
		} else {
			t = checkpoint.Tensor{Name: h.Name, Shape: h.Shape, Data: kernels.Vector{Type: h.Type, Bytes: shardstore.Aligned(h.Bytes)}}
		}
		if h.Bytes > 0 {
			if err := c.Broadcast(t.Data, root); err != nil {
				return fmt.Errorf("state %s: %w", t.Name, err)
			}
		}
		receive(T(t))
	}
	return nil
}

// AllGather returns each rank's value, which must have a fixed size.
func AllGather[T any](c *collective.Comm, own T) ([]T, error) {
	sent, err := binary.Append(nil, binary.LittleEndian, own)
	if err != nil {
		return nil, err
	}
	received, all := make([]byte, len(sent)*c.Size()), make([]T, c.Size())
	if err := c.AllGather(kernels.Of(received), kernels.Of(sent)); err != nil {
		return nil, err
	}
	_, err = binary.Decode(received, binary.LittleEndian, all)
	return all, err
}
