package v2

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unsafe"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// maxDepth is the maximum nesting depth of the JSON arrays that hold a tensor's data.
const maxDepth = 16

// Numbers parses a flat or nested JSON array into tensor data of type t, in row-major order. The last argument is
// the maximum number of elements. Numbers returns an error if there are more, or if data is anything other than a
// single array of values of type t.
func Numbers(data []byte, t serving.Type, most int) ([]byte, error) {
	size := t.Bytes()
	out := make([]byte, 0, size*min(most, len(data)/2+1)) // a number and its separator take at least two bytes
	depth, elements := 0, 0
	may := opens // what may come next
	for i := 0; i < len(data); {
		switch c := data[i]; c {
		case ' ', '\t', '\n', '\r':
			i++
		case ',':
			if may&comma == 0 {
				return nil, misplaced(data, i)
			}
			may = opens | number
			i++
		case '[':
			if may&opens == 0 {
				return nil, misplaced(data, i)
			}
			depth++
			if depth > maxDepth {
				return nil, fmt.Errorf("data is nested more than %d deep", maxDepth)
			}
			may = opens | number | closes
			i++
		case ']':
			if may&closes == 0 {
				return nil, misplaced(data, i)
			}
			may = comma | closes
			depth--
			if depth == 0 {
				may = 0
			}
			i++
		default:
			if depth == 0 && may != 0 {
				return nil, errors.New("data is not an array")
			}
			if may&number == 0 {
				return nil, misplaced(data, i)
			}
			may = comma | closes
			if t == serving.BYTES {
				elements++
				if elements > most {
					return nil, fmt.Errorf("data has more than the %d strings of its shape", most)
				}
				text, length, err := quoted(data[i:])
				if err != nil {
					return nil, err
				}
				out = serving.AppendString(out, text)
				i += length
				continue
			}
			end := i
			for end < len(data) && data[end] != ',' && data[end] != ']' && data[end] > ' ' {
				end++
			}
			elements++
			if elements > most {
				return nil, fmt.Errorf("data has more than the %d numbers of its shape", most)
			}
			text := unsafe.String(unsafe.SliceData(data[i:]), end-i) // strconv retains the string only in errors
			var err error
			if text == "null" && (t == serving.FP32 || t == serving.FP64) {
				text = "NaN" // a missing value, for models that take them
			} else if !isNumber(text) && (t != serving.BOOL || text != "true" && text != "false") {
				return nil, notA(text, t)
			}
			if out, err = AppendNumber(out, text, t); err != nil {
				return nil, err
			}
			i = end
		}
	}
	if may != 0 {
		return nil, errors.New("data is not a complete array")
	}
	return out, nil
}

// quoted decodes the JSON string at the start of data, and also returns its encoded length.
func quoted(data []byte) (text string, length int, err error) {
	for length = 1; data[0] == '"' && length < len(data) && data[length] != '"'; length++ {
		if data[length] == '\\' {
			length++
		}
	}
	if data[0] != '"' || length >= len(data) {
		return "", 0, notA(string(data), serving.BYTES)
	}
	length++
	if json.Unmarshal(data[:length], &text) != nil {
		return "", 0, notA(string(data[:length]), serving.BYTES)
	}
	return text, length, nil
}

// Bit flags for the JSON tokens that Numbers accepts next while it parses an array.
const (
	opens = 1 << iota
	closes
	comma
	number
)

func misplaced(data []byte, at int) error {
	return fmt.Errorf("data has an unexpected %q at byte %d", data[at], at)
}

// AppendNumber parses s as an element of type t and appends it to out.
func AppendNumber(out []byte, s string, t serving.Type) ([]byte, error) {
	switch t {
	case serving.FP32, serving.FP64, serving.FP16, serving.BF16:
		if s == "0" && t == serving.FP32 { // fast path: many inputs are mostly zeros
			return append(out, 0, 0, 0, 0), nil
		}
		size := t.Bytes()
		v, err := strconv.ParseFloat(s, 8*max(size, 4))
		if err != nil {
			return nil, notA(s, t)
		}
		more := numeric.AppendFloat(t, out, v)
		if size == 2 && math.IsInf(numeric.At(t, more[len(out):], 0), 0) && !math.IsInf(v, 0) {
			return nil, notA(s, t)
		}
		return more, nil
	case serving.BOOL:
		switch s {
		case "true", "1":
			return append(out, 1), nil
		case "false", "0":
			return append(out, 0), nil
		}
		return nil, notA(s, t)
	case serving.BYTES:
		return serving.AppendString(out, s), nil
	case serving.UINT8, serving.UINT16, serving.UINT32, serving.UINT64:
		v, err := strconv.ParseUint(s, 10, 8*t.Bytes())
		if err != nil {
			return nil, notA(s, t)
		}
		return appendWhole(out, v, t.Bytes()), nil
	default:
		v, err := strconv.ParseInt(s, 10, 8*t.Bytes())
		if err != nil {
			return nil, notA(s, t)
		}
		return appendWhole(out, uint64(v), t.Bytes()), nil
	}
}

// appendWhole appends the integer v to out in little-endian order, using the given size in bytes.
func appendWhole(out []byte, v uint64, size int) []byte {
	return append(out, binary.LittleEndian.AppendUint64(nil, v)[:size]...)
}

// isNumber reports whether s is a JSON number. strconv accepts more, such as Inf, 0x1p3, +1 and .5.
func isNumber(s string) bool {
	digits := func(i int) int {
		for i < len(s) && s[i]-'0' < 10 {
			i++
		}
		return i
	}
	i := 0
	if i < len(s) && s[i] == '-' {
		i++
	}
	begin := i
	if i = digits(i); i == begin || s[begin] == '0' && i > begin+1 {
		return false
	}
	if i < len(s) && s[i] == '.' {
		begin = i + 1
		if i = digits(begin); i == begin {
			return false
		}
	}
	if i < len(s) && (s[i] == 'e' || s[i] == 'E') {
		i++
		if i < len(s) && (s[i] == '+' || s[i] == '-') {
			i++
		}
		begin = i
		if i = digits(i); i == begin {
			return false
		}
	}
	return i == len(s)
}

func notA(text string, t serving.Type) error {
	if len(text) > 32 {
		text = text[:32] + "..."
	}
	return fmt.Errorf("data has %s, which is not a valid %s", text, t)
}

// A NotFiniteError reports a model output that JSON cannot represent.
type NotFiniteError struct {
	Output  string
	Value   float64 // NaN, or infinity
	Element int
}

// Error returns the location of the value, and how to retrieve it.
func (e *NotFiniteError) Error() string {
	return fmt.Sprintf("output %s has %v at element %d, which JSON cannot represent: request binary output", e.Output, e.Value, e.Element)
}

// AppendNumbers appends a tensor's elements as a flat JSON array. The only error is a
// *NotFiniteError.
func AppendNumbers(out []byte, t serving.Tensor) ([]byte, error) {
	out = append(out, '[')
	if t.Type == serving.BYTES {
		texts, _ := serving.Strings(t.Data) // models return only valid strings
		for i, text := range texts {
			if i > 0 {
				out = append(out, ',')
			}
			out = appendString(out, text)
		}
		return append(out, ']'), nil
	}
	for i := range t.Type.Count(t.Data) {
		if i > 0 {
			out = append(out, ',')
		}
		var finite bool
		if out, finite = numeric.AppendText(out, t.Type, t.Data, i); !finite {
			return nil, &NotFiniteError{t.Name, numeric.At(t.Type, t.Data, i), i}
		}
	}
	return append(out, ']'), nil
}
