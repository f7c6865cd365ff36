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

// meaning is what a column's values stand for, beside their type.
type meaning struct {
	kind   kind
	scale  int            // of decimals: digits after the point
	unit   time.Duration  // of times
	perDay int64          // of dates that are not stored as days
	zone   *time.Location // in which an instant is spelt; nil for UTC

	category bool // Arrow declares a dictionary, so even a float has a text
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

func meaningOf(t parquet.Type) meaning {
	logical := t.LogicalType()
	if logical == nil {
		if t.Kind() == parquet.Int96 { // which only holds times
			return meaning{kind: instant, unit: time.Nanosecond}
		}
		return meaning{}
	}
	switch l := logical.Value.(type) {
	case *format.IntType:
		if !l.IsSigned {
			return meaning{kind: unsigned}
		}
	case *format.DecimalType:
		return meaning{kind: decimal, scale: int(l.Scale)}
	case *format.DateType:
		return meaning{kind: date}
	case *format.TimeType:
		return meaning{kind: clock, unit: l.Unit.Value.Duration()}
	case *format.TimestampType:
		return meaning{kind: instant, unit: l.Unit.Value.Duration()}
	case *format.Float16Type:
		return meaning{kind: half}
	case *format.UUIDType:
		return meaning{kind: uuid}
	}
	return meaning{}
}

// number is a value that float32 has, or NaN for none if there may be gaps.
func (m meaning) number(v parquet.Value, gaps bool) (float32, error) {
	if v.IsNull() {
		if gaps {
			return float32(math.NaN()), nil
		}
		return 0, errors.New("is missing: fill it in, leave the column out, or read it by NumbersOrNaN and data.Fill")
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
		t := moment(v)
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
			return 0, errors.New("holds no numbers: ask for its Classes, or leave it out")
		}
	}
	if m.kind == decimal {
		x /= math.Pow10(m.scale)
	}
	if math.IsNaN(x) && gaps {
		return float32(x), nil
	}
	if math.IsNaN(x) || math.Abs(x) > math.MaxFloat32 {
		return 0, fmt.Errorf("%v is no number that float32 has", x)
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

// integer is a number of any size, as two's complement, highest byte first.
func integer(b []byte) *big.Int {
	x := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		x.Sub(x, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return x
}

// moment is a time as Impala and older Sparks write it: nanoseconds of a day, and the day's number
// in the Julian calendar.
func moment(v parquet.Value) time.Time {
	const epoch = 2440588 // 1970-01-01
	t := v.Int96()
	return time.Unix((int64(t[2])-epoch)*86400, int64(t[1])<<32|int64(t[0])).UTC()
}

// text is a value as people write it.
func (m meaning) text(v parquet.Value) (string, error) {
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
		return moment(v).Format(seconds), nil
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
	return "", errors.New("holds neither texts nor whole numbers, which classes could be")
}

// seconds is a time with as many digits as it needs.
const seconds = "2006-01-02 15:04:05.999999999"

// point puts a point before the last digits of a whole number.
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
