package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

const three = `year,month,day,sched_dep_time,sched_arr_time,arr_delay,carrier,origin,dest,distance
2013,1,1,515,819,15,UA,EWR,IAH,1400
2013,1,2,600,900,NA,AA,LGA,ORD,733
2013,12,29,2359,440,16,B6,JFK,BQN,1576
`

func TestFlightsThatArrivedAreWritten(t *testing.T) {
	var inner, outer bytes.Buffer
	zipped, packed := zip.NewWriter(&inner), gzip.NewWriter(&outer)
	files, archive := tar.NewWriter(packed), filepath.Join(t.TempDir(), "flights.tar.gz")
	if err := errors.Join(
		zipped.AddFS(fstest.MapFS{"flights.csv": {Data: []byte(three)}}), zipped.Close(),
		files.AddFS(fstest.MapFS{"data/flights.csv.zip": {Data: inner.Bytes()}}), files.Close(), packed.Close(),
		os.WriteFile(archive, outer.Bytes(), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	want := `month,day,sched_dep_time,sched_arr_time,carrier,origin,dest,distance,weekday,delayed
1,1,515,819,UA,EWR,IAH,1400,Tuesday,false
12,29,2359,440,B6,JFK,BQN,1576,Sunday,true
`
	if err := prepare(&got, archive); err != nil || got.String() != want {
		t.Errorf("%v:\n%swant\n%s", err, &got, want)
	}
	if err := prepare(&got, "main.go"); err == nil || !strings.Contains(err.Error(), "pip download") {
		t.Errorf("of another file: %v, want what to do", err)
	}
}
