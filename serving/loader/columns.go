package loader

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/repository"
)

// changedColumns describes the first difference between the columns of v and those of a served version, or returns
// "" if there is none. With different columns, the two versions would interpret rows without column names
// differently.
func changedColumns(v *repository.Version, served []*repository.Version) string {
	is := v.About().Columns
	for _, other := range served {
		was := other.About().Columns
		if other.Model != v.Model || len(is) == 0 || len(was) == 0 || slices.Equal(is, was) {
			continue
		}
		for at := range min(len(is), len(was)) {
			if is[at] != was[at] {
				return fmt.Sprintf("column %d of version %d is %.40q, where the earlier version %d has %.40q", at+1, v.Number, is[at], other.Number, was[at])
			}
		}
		return fmt.Sprintf("version %d takes %d columns, where the earlier version %d takes %d", v.Number, len(is), other.Number, len(was))
	}
	return ""
}
