package platform

import "os"

// OwnPlaces returns the input and output locations that the training platform, such as SageMaker, provides to this
// process. It reads the process's own environment and files.
func OwnPlaces() (Places, error) {
	return FindPlaces(os.Environ(), Files{Read: os.ReadFile, Exists: func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}})
}
