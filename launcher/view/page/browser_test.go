package page

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/browser"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

var measure = flag.Bool("measure", false, "measure how soon the page shows steps and events")

// A user logs in with the token and watches a job until it fails. All of the job's texts contain HTML, which must
// be escaped.
func TestInABrowser(t *testing.T) {
	testsize.Long(t)
	const markup = `<img src=x onerror="document.title='run'"><b>`
	s := open(t, "127.0.0.1:0", "sesame", 4)
	b := browser.Open(t, s.url)
	b.Resize(1280, 1200)
	b.Do(`window.$ = (id) => document.getElementById(id)`)
	b.Until(`!$('login').hidden`)
	b.Do(`$('token').value = 'wrông', $('login').requestSubmit()`)
	b.Until(`$('trouble').textContent.includes('Incorrect token') && $('main').hidden`)
	b.Do(`$('token').value = 'sesame', $('login').requestSubmit()`)
	b.Until(`$('state').textContent === 'no step yet' && $('command').textContent.endsWith('<b>')`)
	b.Shoot("empty")

	s.train(1, 1, 3000)
	s.show(view.Batch{Steps: []journal.Metrics{{T: s.at(3001), Generation: 1, Step: 3001, Skipped: true, Values: &control.Values{markup: 1e308}}}})
	s.out.Add(control.FromStdout, 0, []byte("\x1b[31m"+markup+"\n"))
	s.happen(control.Event{Event: control.EventRankLost, Rank: 2, Step: 3001, Detail: markup})
	for _, id := range []string{"curves", "events", "logs"} {
		b.Until(fmt.Sprintf(`$('%s').innerText.includes(%q)`, id, markup))
	}
	b.Until(`/step 3.001.*loss not finite/.test($('tiles').innerText.replaceAll('\n', ' ')) && $('bill').innerText.includes('compute\t1.24\t63 %')`)
	b.Until(`$('loss').querySelector('.mean')?.getAttribute('d').split('L').length === 375`)
	s.out.Add(control.FromStdout, 0, []byte(strings.Repeat("more\n", 100)+"last\n"))
	b.Until(`$('logs').lastChild.textContent === 'last' && $('logs').getBoundingClientRect().bottom < $('logs').parentNode.getBoundingClientRect().bottom + 1`)
	b.Do(`$('axis').querySelector('[value=time]').click(), $('log').click()`)
	b.Until(`$('loss').textContent.includes('4 s')`)

	s.show(view.Batch{End: &job.Verdict{Job: "7f3a", Status: 3, Seconds: 7, Cause: &job.Cause{Kind: control.KindError, Detail: markup}}})
	s.close()
	b.Until(fmt.Sprintf(`$('verdict').innerText.startsWith('Failed with status 3') && $('verdict').innerText.includes(%q)`, markup))
	b.Until(`document.title === 'train.go · failed · gorun' && $('trouble').hidden && !document.querySelector('img') && !document.body.innerHTML.includes('NaN')`)
	b.Shoot("failed")
	b.Until(`$('events').innerText.includes('generation 1 with 4 ranks')`)
	b.Resize(360, 500) // the small plots are out of view
	b.Until(`innerWidth === 360 && [...document.querySelectorAll('.plot svg')].every((svg) => svg.getBBox().width <= svg.clientWidth)`)
	b.Resize(360, 1600)
	b.Until(`document.documentElement.scrollWidth <= 360`)
	b.Shoot("phone")
}

// TestHowSoon measures the time from the job's queue to a drawn frame, with 64 ranks after a million steps.
func TestHowSoon(t *testing.T) {
	if !*measure {
		t.Skip("needs -measure")
	}
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // sync.Pool contents survive one collection
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	s := open(t, "127.0.0.1:0", "", 64)
	before, step := heap(), 1_000_000
	s.train(1, 1, step)
	t.Logf("a million steps keep %d KB; a new page gets %d KB", (heap()-before)/1000, s.watch()(anyUpdate).bytes/1000)
	views := view.NewSet([]view.Source{{Open: s.opened}}, func(line string) { t.Error(line) })
	views.Lead(true)
	views.Begin(view.Run{})
	defer views.Close()
	b := browser.Open(t, s.url)
	b.Resize(1280, 1200)
	b.Until(`document.querySelector('#loss .mean')`)
	var took []time.Duration
	for i := range 50 {
		<-time.After(time.Duration(s.random.IntN(200)) * time.Millisecond) // start at a random time between two updates
		began := time.Now()
		views.Steps(s.steps(1, step+1, step+1000))
		step += 1000
		shown := fmt.Sprintf(`document.querySelector('dd').textContent.replace(/\D/g, '') === '%d'`, step)
		if i%2 == 0 {
			views.Event(control.Event{T: s.at(step), Event: control.EventSaved, Step: step})
			shown += fmt.Sprintf(` && document.querySelector('#events').textContent.includes('step %d')`, step)
		}
		b.Until(shown)
		b.Do(`new Promise((go) => requestAnimationFrame(() => setTimeout(go)))`)
		took = append(took, time.Since(began).Round(time.Millisecond))
	}
	b.Shoot("million")
	slices.Sort(took)
	t.Logf("shown after %v in the median, %v at most", took[len(took)/2], took[len(took)-1])
	if took[len(took)-1] > time.Second {
		t.Error("want it within 1 s")
	}
}
