package checkpoint

import "time"

// Checkpoints are ordered by their time of publication. Clocks can jump backward and differ between hosts, so the
// order uses a hybrid logical clock. If a new checkpoint's creation time is not after all others in its archive,
// its manifest also records an order timestamp that is.

// orderKey is the key in a manifest's Extra for the logical timestamp that orders checkpoints when their creation
// times would not (see manifest.order).
const orderKey = "order"

// order returns the timestamp by which checkpoints are sorted in order of publication. It is the creation time,
// unless the manifest records a later logical timestamp to correct for clock skew.
func (m manifest) order() time.Time {
	if t, err := time.Parse(time.RFC3339Nano, m.Extra[orderKey]); err == nil {
		return t
	}
	return m.Created
}

// lastOrder returns the timestamp by which the most recently published checkpoint is sorted (see manifest.order),
// or the zero time if there is none.
func lastOrder(all []published) (last time.Time) {
	for _, p := range all {
		if p.known() && p.manifest.order().After(last) {
			last = p.manifest.order()
		}
	}
	return last
}

// placeAfter makes the new manifest m sort after all existing checkpoints. If m's creation time would not do so,
// for example because of clock skew, it records a later timestamp in m to sort by (see manifest.order).
func (m *manifest) placeAfter(all []published) {
	if last := lastOrder(all); !m.Created.After(last) {
		m.note(orderKey, last.Add(time.Millisecond).Format(time.RFC3339Nano))
	}
}
