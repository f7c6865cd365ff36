package images

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	_ "image/gif" // the formats that image.Decode knows
	_ "image/jpeg"
	_ "image/png"
	"io/fs"
	"os"

	"github.com/gorun-ml/gorun/worker/data"
	_ "golang.org/x/image/bmp"
	_ "golang.org/x/image/tiff"
	_ "golang.org/x/image/webp"
)

// maxPixels limits the memory that an image header can cause to be allocated.
const maxPixels = 1 << 28

// badFile wraps the error for a missing, unreadable or corrupt image file. It is permanent, so a restart would hit
// it again.
type badFile struct{ error }

func (e badFile) Unwrap() error { return e.error }

// BadInput returns true, so that the job fails without a restart.
func (badFile) BadInput() bool { return true }

// read decodes the image file at path, resizes and crops it to shape, and stores the pixels in the destination
// slice. File system errors other than "not found" and "permission denied" may be transient, so they are not
// wrapped in badFile.
func read(to []float32, shape data.Image, path string) error {
	file, err := os.ReadFile(path)
	if err != nil {
		err = fmt.Errorf("data file %s: %w", path, withoutPath(err))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			return badFile{err}
		}
		return err
	}
	picture, format, err := decode(file)
	if err != nil {
		return badFile{fmt.Errorf("data file %s: %w: replace it, or remove it", path, err)}
	}
	orientationOf(file, format).cover(to, shape, picture)
	return nil
}

func decode(file []byte) (picture image.Image, format string, err error) {
	config, _, err := image.DecodeConfig(bytes.NewReader(file))
	if err != nil {
		return nil, "", fmt.Errorf("is not a readable image: %w", err)
	}
	if config.Width < 1 || config.Height < 1 || config.Width > maxPixels/config.Height {
		return nil, "", fmt.Errorf("has %d × %d pixels: want 1 to %d", config.Width, config.Height, maxPixels)
	}
	if picture, format, err = image.Decode(bytes.NewReader(file)); err != nil {
		return nil, "", fmt.Errorf("is damaged, or uses an unsupported feature: %w", err)
	}
	if format == "webp" {
		switch p := picture.(type) {
		case *image.YCbCr:
			toFullRange(p)
		case *image.NYCbCrA:
			toFullRange(&p.YCbCr)
		}
	}
	return picture, format, nil
}

// toFullRange converts the values of a lossy WebP, which are in video's range (16 to 235, and 16 to 240 for the
// chroma), to JPEG's range, which package image assumes.
func toFullRange(p *image.YCbCr) {
	stretch := func(plane []uint8, from, to, width float32) {
		for i, v := range plane {
			plane[i] = uint8(min(max((float32(v)-from)*255/width+to+0.5, 0), 255))
		}
	}
	stretch(p.Y, 16, 0, 219)
	stretch(p.Cb, 128, 128, 224)
	stretch(p.Cr, 128, 128, 224)
}
