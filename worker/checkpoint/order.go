package checkpoint

import "time"

// Checkpoints are ordered by their time of publication. Clocks can jump backward and differ between hosts, so the
// order uses a hybrid logical clock. If a new checkpoint's creation time is not after all others in its archive,
// its manifest also records an order timestamp that is.

// orderKey is the key of the order timestamp in a manifest's Extra.
const orderKey = "order"

// order returns the checkpoint's order timestamp.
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
