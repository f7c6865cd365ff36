// Package clothes loads Fashion-MNIST: 60,000 training images and 10,000 test images of clothing. The files have
// the same format as MNIST's, but the classes are harder to distinguish.
package clothes

import (
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/examples/internal/pictures"
)

// Classes is the number of classes.
const Classes = pictures.Classes

// Names holds the class names, indexed by label.
var Names = [Classes]string{"T-shirt", "trousers", "pullover", "dress", "coat", "sandal", "shirt", "sneaker", "bag", "ankle boot"}

// Files names the four files of a data set. Empty entries default to the Fashion-MNIST files.
type Files struct{ pictures.Files }

// Load opens the training set and the test set. Files without a path are read from the Debian package.
func (f Files) Load() (train, test pictures.Set, err error) { return f.Files.Load(fashion) }

// debian is the directory where the Debian and Ubuntu package dataset-fashion-mnist installs the files.
const debian = "/usr/share/datasets/fashion-mnist"

var fashion = pictures.Source{
	Name: "fashion-mnist", Folder: installed,
	Packed: pictures.Files{
		TrainImages: pictures.File{Path: "train-images-idx3-ubyte.gz", Digest: "b0564c3eedabfbf835052cff8503ea422014ce006caf5b757f851416ee8300c7"},
		TrainLabels: pictures.File{Path: "train-labels-idx1-ubyte.gz", Digest: "0ae29f65d86684f32d1b9c85147786c547b9c6aebcaf235f0400a0cce308b056"},
		TestImages:  pictures.File{Path: "t10k-images-idx3-ubyte.gz", Digest: "cc1d090a38ace84dfa1aa66e3ada7c336ef481a96936906477e6dd344da56eaa"},
		TestLabels:  pictures.File{Path: "t10k-labels-idx1-ubyte.gz", Digest: "8d3605d196f4be44669e46906da9733c8131fef761fdbfec72c424d5222f1a05"},
	},
	Unpacked: [4]string{
		"c59f468a2f672dc815687fe0f83887768d799fd8a3f3276145d20f83aa44d888",
		"bad3541b69d912435c50bb6ba87bec294ff4f6a2e1246121d8633921760443d9",
		"5b4141f0afbad91edebe8549f8fcffe087ea10ca49f1dbef5c9a5cd8815ce37b",
		"0402a96d92fd2663957122ceb108a494c5af83dab82d92729df917d7dec38c34",
	},
}

func installed() (string, error) {
	if _, err := os.Stat(debian); err != nil {
		return "", fmt.Errorf("Fashion-MNIST is not in %s: apt-get install dataset-fashion-mnist, "+
			"or download its four files from https://github.com/zalandoresearch/fashion-mnist "+
			"and pass them with --train-images, --train-labels, --test-images and --test-labels", debian)
	}
	return debian, nil
}
