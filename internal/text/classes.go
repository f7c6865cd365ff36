package text

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// meaning is a cell's value, independent of its spelling.
type meaning struct {
	kind  Kind
	value float64
	unit  string
	order int // among Orders, for a date
}

// someUnit is a wildcard unit, which lets a plain number match amounts in any unit.
const someUnit = "*"

// meanings returns the map keys for matching a class label by its value, however it is written. The first result
// holds the keys under which to store c, and the second holds the keys to look up to find labels equal to c. A date
// has one key for each order of day, month and year, except the orders whose flags, such as NotDMY, are set in
// excluded.
func meanings(c Cell, excluded Signs) (own, sought []meaning) {
	switch c.Kind {
	case Boolean, Clock:
		own = []meaning{{kind: c.Kind, value: c.seconds[0]}}
	case Date, Time:
		if c.Signs == 0 { // the same in each order
			c.seconds, excluded = [3]float64{c.seconds[0], c.seconds[0], c.seconds[0]}, 0
		}
		for i := range Orders {
			if (c.Signs|excluded)&(NotDMY<<i) == 0 {
				own = append(own, meaning{kind: Time, value: c.seconds[i], order: i})
			}
		}
	case Number:
		if c.Signs&CommaOrThousands != 0 || c.Signs&PointOrThousands != 0 && Currency(c.Unit) && !PointCurrency(c.Unit) {
			c.plain = strings.Replace(c.plain, ".", "", 1)
		}
		x, _ := strconv.ParseFloat(c.plain, 64)
		if math.Abs(x) >= 1<<53 || strings.ContainsAny(c.plain, "eE") { // more likely a code
			return nil, nil
		}
		if c.Unit == "" {
			return []meaning{{value: x}}, []meaning{{value: x}, {value: x, unit: someUnit}}
		}
		own, sought = []meaning{{value: x, unit: c.Unit}, {value: x, unit: someUnit}}, []meaning{{value: x, unit: c.Unit}, {value: x}}
		if c.Unit == "%" {
			fraction, _ := strconv.ParseFloat(c.plain+"e-2", 64)
			own, sought = append(own, meaning{value: fraction, unit: someUnit}), append(sought, meaning{value: fraction})
		}
		return own, sought
	}
	return own, own
}

// NewClasses is like NewCategories, for the classes of a target. The result's Index method also matches a label by
// value, if exactly one class has that value: $3,009.50 matches 3009.5, and 12/31/2023 matches 2023-12-31.
func NewClasses(names []string) *Categories {
	c := NewCategories(names)
	c.values = map[meaning][]int{}
	var all Signs
	for _, name := range names {
		cell := Parse(name)
		c.cells, all = append(c.cells, cell), all|cell.Signs
	}
	if orders := NotDMY | NotMDY | NotYMD; all&orders == orders { // the classes have no order in common
		all = 0
	}
	for i, cell := range c.cells {
		own, _ := meanings(cell, all)
		for _, m := range own {
			c.values[m] = append(c.values[m], i)
		}
	}
	return c
}

// Same returns the indices of the classes whose value may equal that of field, even if it is written differently,
// as with $3,009.50 and 3009.5. They are in ascending order. c must come from NewClasses.
func (c *Categories) Same(field string) (classes []int) {
	_, sought := meanings(Parse(field), 0)
	for _, m := range sought {
		classes = append(classes, c.values[m]...)
	}
	slices.Sort(classes)
	return slices.Compact(classes)
}

// byValue returns the index of the class whose value equals that of field, or -1 unless there is exactly one. A
// plain number never matches a percentage, because 0.45 could mean 45% or 0.45%.
func (c *Categories) byValue(field string) int {
	if c.values == nil {
		return -1
	}
	same := c.Same(field)
	if len(same) != 1 || Percentage(c.cells[same[0]].Unit) != Percentage(Parse(field).Unit) {
		return -1
	}
	return same[0]
}
