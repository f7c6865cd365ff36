package promotion

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

// A Chain is the promotion history of one alias: its records and any problems found in them.
type Chain struct {
	Alias   string   `json:"alias"`
	Digest  string   `json:"digest"`  // the tag's current digest; "" if the tag no longer exists
	Records []*Entry `json:"records"` // oldest first, including records that lost to a concurrent promotion
	Faults  []string `json:"faults"`  // forks, broken links and other reasons not to trust the chain
}

// History reads the promotion records of an alias, or of all aliases if repository has no tag. If there are trusted
// keys, a record that none of them signed is listed in Chain.Faults.
func History(ctx context.Context, repository *registry.Repository, trusted signature.Keys) ([]Chain, error) {
	prefix := tagPrefix
	if alias := repository.Reference(); alias != "" {
		prefix += alias + "."
	}
	tags, err := repository.Tags(ctx, prefix)
	if err != nil {
		return nil, err
	}
	chains := []Chain{}
	for all := slots(tags); len(all) > 0; {
		c := Chain{Alias: all[0].alias, Records: []*Entry{}, Faults: []string{}}
		l := ledger{repository.At(c.Alias), trusted}
		if c.Digest, err = l.points(ctx); err != nil {
			return nil, err
		}
		for ; len(all) > 0 && all[0].alias == c.Alias; all = all[1:] {
			var refused *refusal
			switch e, err := l.read(ctx, all[0]); {
			case errors.As(err, &refused):
				c.Faults = append(c.Faults, refused.why)
			case err != nil:
				return nil, err
			default:
				c.Records = append(c.Records, e)
			}
		}
		c.Faults = append(c.Faults, faults(c.Records, c.Digest, len(trusted) > 0)...)
		chains = append(chains, c)
	}
	return chains, nil
}

// faults returns a message for each problem in an alias's promotion records: a fork, a missing or altered
// predecessor, or a newest record that does not match the tag. The argument points is the digest that the tag
// refers to. If keys is set, an untrusted record is also a problem.
func faults(records []*Entry, points string, keys bool) (found []string) {
	done := slices.DeleteFunc(slices.Clone(records), func(e *Entry) bool { return e.State != Done })
	numbers, stands := make(map[string]int), false
	for i, e := range done {
		numbers[e.Digest] = e.Number
		if keys && !e.Trusted {
			found = append(found, e.distrust())
		}
		if i > 0 && done[i-1].Number == e.Number {
			found = append(found, fmt.Sprintf("the history forks: record %d promotes both %v and %v", e.Number, done[i-1].To, e.To))
		}
		if numbers[e.Before] != e.Number-1 {
			found = append(found, fmt.Sprintf("the chain is broken: record %d follows a record %d that is gone or altered", e.Number, e.Number-1))
		}
		stands = stands || e.Number == done[len(done)-1].Number && e.To.Digest == points
	}
	switch {
	case stands || len(done) == 0:
	case points == "":
		found = append(found, "the tag is gone")
	default:
		found = append(found, fmt.Sprintf("the tag was moved to %.19s without a record: the newest says %v", points, done[len(done)-1].To))
	}
	return found
}
