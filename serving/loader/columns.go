package loader

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/repository"
)

// changedColumns says where the columns of v first differ from those of a version that is served. It
// returns "" if they don't. Rows without column names would mean something else to the two.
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
