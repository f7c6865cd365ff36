package promotion

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

func TestAnAliasMovesOnAndBack(t *testing.T) {
	eachRegistry(t, func(s *site, referrers bool) {
		first := s.promote(2)
		seen := s.stands(2, 1, Mark{})
		index := "manifests/" + strings.Replace(s.digests[2], ":", "-", 1)
		if referrers {
			index = "referrers/" + s.digests[2]
		}
		if got := s.ask("GET", index); strings.Count(got, artifactType) != 1 {
			s.Errorf("%s is %s, want one record", index, got)
		}

		_, err := Promote(s.Context(), s.request(1))
		s.fails(err, "version 1 does not pass: rmse 2, against 1 of champion's version 2, is not better by the margin 0")
		back := s.request(1)
		back.Test, back.Reason = nil, "drift"
		_, err = Promote(s.Context(), back)
		s.fails(err, "this is not a rollback")

		second := s.promote(3)
		if second.Before != first.Digest || *second.From != first.To || len(second.Measured.Files) != 1 {
			s.Errorf("record %+v after %+v", second, first)
		}
		seen = s.stands(3, 2, seen)
		back.Version = s.alias.At(s.digests[2]) // as a rollback advises
		_, err = Promote(s.Context(), back)
		s.must(err)
		s.stands(2, 3, seen)
		if c := s.history(); len(c.Faults) > 0 || len(c.Records) != 3 || !c.Records[2].Back || c.Records[2].Reason != "drift" {
			s.Errorf("history %+v", c)
		}
	})
}

func TestWhatAFollowerRefuses(t *testing.T) {
	eachRegistry(t, func(s *site, _ bool) {
		refuses := func(seen Mark, why string) {
			s.Helper()
			got, err := Current(s.Context(), s.alias, s.keys, seen)
			s.fails(err, why)
			if !errors.Is(err, ErrRefused) || got != (Standing{Seen: seen}) {
				s.Errorf("%+v, %v: want ErrRefused, and only the mark", got, err)
			}
		}
		s.push(false)
		s.move(1)
		refuses(Mark{}, "moved to the bundle")
		first, second := s.promote(1), s.promote(2)
		seen := s.stands(2, 2, Mark{})
		s.move(4)
		refuses(seen, "moved to the unsigned bundle")
		if got, err := Current(s.Context(), s.alias, nil, seen); err != nil || got != (Standing{Digest: s.digests[4], Seen: seen}) {
			s.Errorf("without keys: %+v, %v", got, err)
		}
		s.move(1)
		refuses(seen, "back at the older version 1")
		refuses(Mark{}, "back at the older version 1")

		copied := slot{alias: "champion", number: 3, id: idOf(first.Digest)}
		s.must(s.alias.At("promotion.champion.1."+copied.id).Tag(s.Context(), copied.tag(Done)))
		refuses(Mark{}, `record 1 of "times:champion" was replayed as record 3`)
		s.ask("DELETE", "manifests/"+copied.tag(Done))

		staged := s.next(second, 1)
		staged.Alias = "staging"
		tag := s.plant(staged, s.key, Done)
		refuses(Mark{}, `record 3 of "times:staging" was replayed`)
		s.ask("DELETE", "manifests/"+tag)

		tag = s.plant(s.next(second, 1), s.newKey(), Done)
		refuses(seen, "record 3 was altered, or signed by the key")
		s.ask("DELETE", "manifests/"+tag)

		tag = s.plant(s.next(second, 1), nil, Done)
		refuses(seen, "record 3 is not signed")
		_, err := Promote(s.Context(), s.request(3))
		s.fails(err, "record 3 is not signed, and record 2 is")
		s.ask("DELETE", "manifests/"+tag)

		s.erase(second)
		refuses(seen, "was replayed: record 2 was seen")
		s.promote(3)
		refuses(seen, "its history was rewritten")
	})
}

func TestAFollowerWaitsForTheTagOfANewRecord(t *testing.T) {
	eachRegistry(t, func(s *site, _ bool) {
		s.plant(s.next(s.promote(1), 2), s.key, Done)
		var looks atomic.Int32
		s.before.Store(new(func(r *http.Request) {
			if r.Method == "HEAD" && strings.HasSuffix(r.URL.Path, "/champion") && looks.Add(1) == 3 {
				s.move(2)
			}
		}))
		s.stands(2, 2, Mark{})
	})
}

// Both have read the same history before either claims. They then list together, or one is done first.
func TestOfTwoPromotionsAtOnceOneLoses(t *testing.T) {
	for _, together := range []bool{true, false} {
		t.Run(fmt.Sprint("together=", together), func(t *testing.T) {
			eachRegistry(t, func(s *site, _ bool) {
				s.promote(1)
				var claims, lists atomic.Int32
				claiming, listing, ended := make(chan bool), make(chan bool), make(chan bool)
				meet := func(count *atomic.Int32, met chan bool) (second bool) {
					if second = count.Add(1) == 2; second {
						close(met)
					}
					select {
					case <-met:
					case <-ended:
					}
					return second
				}
				s.before.Store(new(func(r *http.Request) {
					switch {
					case r.Method == "PUT" && strings.HasSuffix(r.URL.Path, ".claimed"):
						if meet(&claims, claiming) && !together {
							<-ended
						}
					case together && claims.Load() == 2 && strings.HasSuffix(r.URL.Path, "/tags/list"):
						meet(&lists, listing)
					}
				}))
				var errs [2]error
				var both sync.WaitGroup
				end := sync.OnceFunc(func() { close(ended) })
				for i := range errs {
					q := s.request(2 + i)
					both.Go(func() {
						defer end()
						_, errs[i] = Promote(s.Context(), q)
					})
				}
				both.Wait()
				winner := slices.Index(errs[:], nil)
				if winner < 0 || !errors.Is(errs[1-winner], ErrLost) {
					s.Fatalf("they end with %v, want one to win and one to lose", errs)
				}
				s.fails(errs[1-winner], fmt.Sprintf("lost to the concurrent promotion of version %d", 2+winner))
				s.stands(2+winner, 2, Mark{})
				if c := s.history(); len(c.Faults) > 0 || len(c.Records) != 3 || !slices.ContainsFunc(c.Records, func(e *Entry) bool { return e.State == Lost }) {
					s.Errorf("history %+v, want the lost record and no fault", c)
				}
			})
		})
	}
}

func TestForksAndBrokenChainsAreShown(t *testing.T) {
	eachRegistry(t, func(s *site, _ bool) {
		first := s.promote(1)
		killed := s.next(first, 3)
		killed.When = killed.When.Add(-2 * lease)
		s.plant(killed, s.key, Claimed) // which holds nobody up
		second := s.promote(2)
		s.plant(s.next(first, 3), s.key, Done)
		_, err := Current(s.Context(), s.alias, s.keys, Mark{})
		s.fails(err, "its history forks")
		if third := s.promote(2); third.Before != second.Digest {
			s.Errorf("record 3 follows %s, want the side that the tag was on", third.Before)
		}
		s.stands(2, 3, Mark{2, second.Digest})
		s.erase(first)
		s.move(1)
		faults := strings.Join(s.history().Faults, "\n")
		for _, want := range []string{"forks: record 2 promotes both", "broken: record 2 follows a record 1 that is gone", "the tag was moved"} {
			if !strings.Contains(faults, want) {
				s.Errorf("faults:\n%s\nwant %q", faults, want)
			}
		}
	})
}

func TestWhatAPromotionRefuses(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	s.promote(1)
	s.push(false)
	s.must(s.alias.At("3").Tag(t.Context(), "2"))
	other := s.newKey()
	for why, change := range map[string]func(*Request){
		"looks like a version":           func(q *Request) { q.Alias = "1.2" },
		"is not a valid alias":           func(q *Request) { q.Alias = "a.b" },
		"is the alias itself":            func(q *Request) { q.Version = s.alias },
		"needs --reason":                 func(q *Request) { q.Test, q.Reason = nil, " " },
		"want a fraction from 0 to 1":    func(q *Request) { q.Gate.MinAccuracy = new(97.0) },
		"has no accuracy":                func(q *Request) { q.Gate.MinAccuracy = new(0.97) },
		"has signed records":             func(q *Request) { q.Key = nil },
		"give that key with --trust":     func(q *Request) { q.Key = other },
		"is not signed":                  func(q *Request) { q.Version = s.open("4") },
		"a tag refers to the newest":     func(q *Request) { q.Version = s.open("2") },
		"is not better by the margin 10": func(q *Request) { q.Gate.Margin = 10 },
	} {
		q := s.request(3)
		change(&q)
		_, err := Promote(t.Context(), q)
		s.fails(err, why)
	}
	seen := s.stands(1, 1, Mark{})

	q := s.request(3)
	q.Key, q.Trusted = other, signature.Keys{&s.key.PublicKey}
	_, err := Promote(t.Context(), q)
	s.must(err)

	s.before.Store(new(func(*http.Request) { panic(http.ErrAbortHandler) })) // the registry is away
	_, promoting := Promote(t.Context(), q)
	_, following := Current(t.Context(), s.alias, s.keys, seen)
	for _, err := range []error{promoting, following} {
		s.fails(err, "/times:")
		if !errors.As(err, new(*registry.TransferError)) || errors.Is(err, ErrRefused) {
			t.Errorf("%v: want a TransferError", err)
		}
	}
}
