package parquet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/kernels"
)

// logicalType describes how to interpret a column's physical values.
type logicalType struct {
	kind   kind
	scale  int            // for decimals, the number of digits after the point
	unit   time.Duration  // unit of a time, timestamp or duration
	perDay int64          // units per day, for dates that are not stored as days
	zone   *time.Location // time zone for formatting an instant; nil for UTC

	category bool // Arrow declares a dictionary, so even floats can be read as text
}

type kind uint8

const (
	plain kind = iota
	unsigned
	decimal
	date
	clock
	instant
	half
	uuid
	duration
)

func logicalTypeOf(t parquet.Type) logicalType {
	logical := t.LogicalType()
	if logical == nil {
		if t.Kind() == parquet.Int96 { // Int96 is used only for timestamps
			return logicalType{kind: instant, unit: time.Nanosecond}
		}
		return logicalType{}
	}
	switch l := logical.Value.(type) {
	case *format.IntType:
		if !l.IsSigned {
			return logicalType{kind: unsigned}
		}
	case *format.DecimalType:
		return logicalType{kind: decimal, scale: int(l.Scale)}
	case *format.DateType:
		return logicalType{kind: date}
	case *format.TimeType:
		return logicalType{kind: clock, unit: l.Unit.Value.Duration()}
	case *format.TimestampType:
		return logicalType{kind: instant, unit: l.Unit.Value.Duration()}
	case *format.Float16Type:
		return logicalType{kind: half}
	case *format.UUIDType:
		return logicalType{kind: uuid}
	}
	return logicalType{}
}

// number converts a value to float32. If gaps is set, a null becomes NaN.
func (m logicalType) number(v parquet.Value, gaps bool) (float32, error) {
	if v.IsNull() {
		if gaps {
			return float32(math.NaN()), nil
		}
		return 0, errors.New("is missing: fill it in, omit the column, or read it with NumbersOrNaN and data.Fill")
	}
	var x float64
	switch v.Kind() {
	case parquet.Boolean:
		if v.Boolean() {
			x = 1
		}
	case parquet.Int32, parquet.Int64:
		x = float64(whole(v))
		if m.kind == unsigned {
			x = float64(positive(v))
		}
		if m.unit > 0 {
			x *= m.unit.Seconds()
		}
		if m.perDay > 0 {
			x /= float64(m.perDay)
		}
	case parquet.Int96:
		t := int96Time(v)
		x = float64(t.Unix()) + float64(t.Nanosecond())/1e9
	case parquet.Float:
		x = float64(v.Float())
	case parquet.Double:
		x = v.Double()
	default:
		b := v.ByteArray()
		switch {
		case m.kind == half && len(b) == 2:
			x = float64(kernels.F16(binary.LittleEndian.Uint16(b)).Float32())
		case m.kind == decimal:
			x, _ = new(big.Float).SetInt(integer(b)).Float64()
		default:
			return 0, errors.New("is not numeric: read the column with Classes, or omit it")
		}
	}
	if m.kind == decimal {
		x /= math.Pow10(m.scale)
	}
	if math.IsNaN(x) && gaps {
		return float32(x), nil
	}
	if math.IsNaN(x) || math.Abs(x) > math.MaxFloat32 {
		return 0, fmt.Errorf("%v is not a finite float32 value", x)
	}
	return float32(x), nil
}

func whole(v parquet.Value) int64 {
	if v.Kind() == parquet.Int32 {
		return int64(v.Int32())
	}
	return v.Int64()
}

func positive(v parquet.Value) uint64 {
	if v.Kind() == parquet.Int32 {
		return uint64(v.Uint32())
	}
	return v.Uint64()
}

// integer decodes a big-endian two's complement integer of any size.
func integer(b []byte) *big.Int {
	x := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		x.Sub(x, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return x
}

// int96Time decodes a timestamp in the format of Impala and older versions of Spark: nanoseconds within the day,
// and the Julian day number.
func int96Time(v parquet.Value) time.Time {
	const epoch = 2440588 // 1970-01-01
	t := v.Int96()
	return time.Unix((int64(t[2])-epoch)*86400, int64(t[1])<<32|int64(t[0])).UTC()
}

// text formats a value as a string.
func (m logicalType) text(v parquet.Value) (string, error) {
	switch v.Kind() {
	case parquet.ByteArray, parquet.FixedLenByteArray:
		b := v.ByteArray()
		switch {
		case m.kind == decimal:
			return point(integer(b).String(), m.scale), nil
		case m.kind == uuid && len(b) == 16:
			return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]), nil
		case m.kind != half:
			return strings.Clone(text.Clean(string(b))), nil
		}
	case parquet.Boolean:
		return strconv.FormatBool(v.Boolean()), nil
	case parquet.Int96:
		return int96Time(v).Format(seconds), nil
	case parquet.Int32, parquet.Int64:
		x := whole(v)
		switch m.kind {
		case unsigned:
			return strconv.FormatUint(positive(v), 10), nil
		case decimal:
			return point(strconv.FormatInt(x, 10), m.scale), nil
		case date:
			return time.Unix(x/max(m.perDay, 1)*86400, 0).UTC().Format(time.DateOnly), nil
		case clock:
			return time.Unix(0, x*int64(m.unit)).UTC().Format("15:04:05.999999999"), nil
		case instant:
			per := int64(time.Second / m.unit)
			t := time.Unix(x/per, x%per*int64(m.unit))
			if m.zone != nil {
				return t.In(m.zone).Format(seconds + "-07:00"), nil
			}
			return t.UTC().Format(seconds), nil
		case duration:
			return strconv.FormatFloat(float64(x)/float64(time.Second/m.unit), 'f', -1, 64), nil
		}
		return strconv.FormatInt(x, 10), nil
	case parquet.Float:
		if m.category {
			return strconv.FormatFloat(float64(v.Float()), 'f', -1, 32), nil
		}
	case parquet.Double:
		if m.category {
			return strconv.FormatFloat(v.Double(), 'f', -1, 64), nil
		}
	}
	return "", errors.New("cannot be a class: want a string or an integer")
}

// seconds is the layout for timestamps. It omits trailing zeros in the fraction.
const seconds = "2006-01-02 15:04:05.999999999"

// point inserts a decimal point before the last scale digits of an integer.
func point(digits string, scale int) string {
	if scale <= 0 {
		return digits + strings.Repeat("0", -scale)
	}
	sign := ""
	if digits[0] == '-' {
		sign, digits = "-", digits[1:]
	}
	if missing := scale + 1 - len(digits); missing > 0 {
		digits = strings.Repeat("0", missing) + digits
	}
	return sign + string(slices.Insert([]byte(digits), len(digits)-scale, '.'))
}
