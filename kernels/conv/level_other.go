//go:build !amd64

package conv

func supported() []*level { return []*level{inGo} }

func (l *level) image(t *tile) { t.plain() }

func (l *level) gradient(t *filterTile) { t.plain() }

func (l *level) square(*square) { panic(none) }

func (l *level) input(*sandwich)        { panic(none) }
func (l *level) filterMatrix(*sandwich) { panic(none) }
func (l *level) result(*sandwich)       { panic(none) }
func (l *level) spread(*sandwich)       { panic(none) }
func (l *level) gather(*sandwich)       { panic(none) }

const none = "conv: there is no assembly for this CPU"
