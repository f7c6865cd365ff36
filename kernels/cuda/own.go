package cuda

import "io"

// Handles are a stream's device, and the driver's CUcontext and CUstream, for other bindings of CUDA.
func (s *Stream) Handles() (d *Device, context, stream uintptr) {
	return s.device, s.device.context, s.handle
}

// Own returns what open has made for a key on this device, and calls it the first time only. The device
// closes it, before its context ends.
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
