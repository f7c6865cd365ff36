package loader

import "github.com/gorun-ml/gorun/serving/signature"

// Keys returns the public keys that are currently trusted to sign bundles.
func (l *Loader) Keys() signature.Keys {
	if rotated := l.rotated.Load(); rotated != nil {
		return *rotated
	}
	return l.Trusted
}

// Trust replaces the public keys that are trusted to sign bundles. Versions that are already loaded stay loaded. It
// may be called at any time. It ignores an empty list, which would admit unsigned bundles.
func (l *Loader) Trust(keys signature.Keys) {
	if len(keys) > 0 {
		l.rotated.Store(&keys)
	}
}
