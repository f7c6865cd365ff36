package loader

import "github.com/gorun-ml/gorun/serving/signature"

// Keys returns the currently trusted keys.
func (l *Loader) Keys() signature.Keys {
	if rotated := l.rotated.Load(); rotated != nil {
		return *rotated
	}
	return l.Trusted
}

// Trust replaces the trusted keys for what is loaded from now on; loaded versions stay. It may be
// called at any time. It ignores an empty list, which would admit unsigned bundles.
func (l *Loader) Trust(keys signature.Keys) {
	if len(keys) > 0 {
		l.rotated.Store(&keys)
	}
}
