package cuda

import "io"

// Handles returns the stream's device, CUcontext and CUstream, for use with other CUDA bindings.
func (s *Stream) Handles() (d *Device, context, stream uintptr) {
	return s.device, s.device.context, s.handle
}

// Own caches one object, such as another library's handle, per device and key. It returns the object that d holds
// under key, and calls open to create it on first use. The device closes the object before it releases its CUDA
// context.
func Own[T io.Closer](d *Device, key string, open func() (T, error)) (T, error) {
	if made, ok := d.owned[key].(T); ok {
		return made, nil
	}
	made, err := open()
	if err == nil {
		if d.owned == nil {
			d.owned = map[string]io.Closer{}
		}
		d.owned[key] = made
	}
	return made, err
}
