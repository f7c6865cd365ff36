package checkpoint

import "time"

// Checkpoints are ordered by when they were published. Clocks go back and differ between hosts, so
// this is a hybrid logical clock: if a new checkpoint's own time is not after that of every other one
// in its archive, its manifest also gets a time that is.

// orderKey is where a manifest's Extra has that time.
const orderKey = "order"

// order returns the checkpoint's place in the order of publishing.
func (m manifest) order() time.Time {
	if t, err := time.Parse(time.RFC3339Nano, m.Extra[orderKey]); err == nil {
		return t
	}
	return m.Created
}

// lastOrder returns the order of the checkpoint that was published last, or the zero time.
func lastOrder(all []published) (last time.Time) {
	for _, p := range all {
		if p.known() && p.manifest.order().After(last) {
			last = p.manifest.order()
		}
	}
	return last
}

// placeAfter orders a new manifest after all others.
func (m *manifest) placeAfter(all []published) {
	if last := lastOrder(all); !m.Created.After(last) {
		m.note(orderKey, last.Add(time.Millisecond).Format(time.RFC3339Nano))
	}
}
