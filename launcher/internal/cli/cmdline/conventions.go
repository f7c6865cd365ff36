package cmdline

import "github.com/spf13/pflag"

// ConventionFlags defines --decimal and --date-order, which tell gorun learn and gorun predict how numbers and
// dates are written in their input.
func ConventionFlags(f *pflag.FlagSet, decimal, order *string) {
	f.StringVar(decimal, "decimal", "", "decimal `MARK` in numbers: point or comma")
	f.StringVar(order, "date-order", "", "`ORDER` of dates like 01/02/24: dmy, mdy or ymd")
}
