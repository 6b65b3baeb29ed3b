# Reads the output of go test. For each failed package, prints its path, what failed, and the tests
# to repeat as A|B, separated by tabs. The last is empty if the whole package has to be repeated.

function note(text) { what = what (what == "" ? "" : ", ") text }

# A subtest may depend on the ones before it, so its whole test is repeated.
function repeat(name) {
  sub(/\/.*/, "", name)
  if (index("|" tests "|", "|" name "|") == 0) tests = tests (tests == "" ? "" : "|") name
}

/^ *--- FAIL: / { note($3); repeat($3) }
/^--- FAIL: Benchmark/ { whole = 1 }

running && /^\t\t/ { note($1 " (timed out)"); repeat($1); next }
{ running = /^\trunning tests:$/ }

# go test names the test only for a panic in the test's own goroutine, which it marks as recovered.
/^(panic|fatal error): / && !/^panic: test timed out|\[recovered/ { note("crashed"); whole = 1 }

/^FAIL\t/ {
  if (/\[(build|setup) failed\]$/) note("build failed")
  if (what == "") note("failed outside a test")
  print $2 "\t" what "\t" (whole ? "" : tests)
}
/^(FAIL|ok  )\t/ { what = tests = ""; whole = 0 }
