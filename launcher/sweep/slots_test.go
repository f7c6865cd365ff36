package sweep

import (
	"math"
	"testing"
	"time"
)

func TestSlots(t *testing.T) {
	is := func(got slots, want string) {
		t.Helper()
		if got.String() != want {
			t.Errorf("%v, want %s", got, want)
		}
	}
	now := time.Unix(1000, 0)
	all, rests := []Host{{"a", 4, 4}, {"b", 8, 5}, {"c", 4, 4}}, map[string]backoff{"c": backoff{}.longer(now).longer(now)}
	is(vacant(all, nil, rests, now.Add(2*time.Second)), "b:5,a:4,c:4")
	free := vacant(all, slots{"a": 1, "b": 1}, rests, now.Add(time.Second))
	is(free, "b:5,a:3")
	first, second := free.take(1), free.take(1)
	if !free.doubles(first, 2) || free.doubles(first, 1) || free.doubles(slots{"b": 4}, math.MaxInt) {
		t.Errorf("with %v free, only 1 rank can be doubled, and only up to 2", free)
	}
	free.share([]slots{first, second}, math.MaxInt)
	is(first, "b:3")
	is(second, "b:2")
	is(free.take(free.total()), "a:3")
	is(slots{"a": 2, "b": 3, "c": 1}.take(4), "b:3,a:1")
}
