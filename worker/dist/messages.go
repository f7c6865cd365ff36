package dist

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// broadcastBytes returns root's data on all ranks. It is collective.
func broadcastBytes(c *collective.Comm, root int, data []byte) ([]byte, error) {
	length := []int64{int64(len(data))}
	if err := c.Broadcast(kernels.Of(length), root); err != nil {
		return nil, err
	}
	received := allocate(int(length[0]))
	copy(received, data)
	return received, c.Broadcast(kernels.Of(received), root)
}

// broadcastValue returns root's value on all ranks. It is collective.
func broadcastValue[T any](c *collective.Comm, root int, value T) (received T, err error) {
	text, err := json.Marshal(value)
	if err != nil {
		return received, err
	}
	if text, err = broadcastBytes(c, root, text); err != nil {
		return received, err
	}
	err = json.Unmarshal(text, &received)
	return received, err
}

// broadcastTensors returns tensors on root, and a copy of root's on the other ranks. It is collective.
func broadcastTensors(c *collective.Comm, root int, tensors []worker.Tensor) ([]worker.Tensor, error) {
	type header struct {
		Name  string
		Shape []int
		Type  kernels.Type
		Bytes int
	}
	var headers []header
	for _, t := range tensors {
		headers = append(headers, header{t.Name, t.Shape, t.Data.Type, len(t.Data.Bytes)})
	}
	headers, err := broadcastValue(c, root, headers)
	if err != nil {
		return nil, err
	}
	if c.Rank() != root {
		tensors = make([]worker.Tensor, len(headers))
		for i, h := range headers {
			tensors[i] = worker.Tensor{Name: h.Name, Shape: h.Shape, Data: kernels.Vector{Type: h.Type, Bytes: allocate(h.Bytes)}}
		}
	}
	for _, t := range tensors {
		if len(t.Data.Bytes) == 0 {
			continue
		}
		if err := c.Broadcast(t.Data, root); err != nil {
			return nil, fmt.Errorf("state %s: %w", t.Name, err)
		}
	}
	return tensors, nil
}

// allGather returns each rank's value, which must have a fixed size. It is collective.
func allGather[T any](c *collective.Comm, own T) ([]T, error) {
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
