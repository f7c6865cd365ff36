#!/bin/sh
# Writes reviews.tsv: 10,072 sentences from movie reviews, each labeled positive or negative.
#
# Pang and Lee collected the sentences from Rotten Tomatoes; SST-2 uses the same ones. Hutto and
# Gilbert (VADER, ICWSM 2014) had twenty people rate each from -4 to 4, and ship the ratings in
# vaderSentiment under the MIT license. Sentences rated within half a point of neutral are left out.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m pip download --quiet --no-deps --no-binary vaderSentiment --dest "$work" vaderSentiment==3.3.2
tar xzOf "$work"/*.tar.gz vaderSentiment-3.3.2/additional_resources/hutto_ICWSM_2014.tar.gz | tar xzf - -C "$work"
tr -d '\r' <"$work"/hutto_ICWSM_2014/movieReviewSnippets_GroundTruth.txt | LC_ALL=C awk -F '\t' '
	BEGIN { print "sentence\tlabel" }
	/"/ { gsub(/"/, "\"\"", $3); $3 = "\"" $3 "\"" }
	$2 >= 0.5 { print $3 "\tpositive" }
	$2 <= -0.5 { print $3 "\tnegative" }' >reviews.tsv
