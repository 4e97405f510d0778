# Reads the events of go test -json, and prints what go test would have printed. It fails if a test that calls tier.Slow
# was skipped, or if there is no such test. Run it with jq --null-input --join-output.
foreach (inputs, {Action: "end"}) as $event ({output: {}, slow: {}, skipped: []};
  $event as {Action: $action, Package: $package, Test: $test, Output: $text}
  | "\($package) \($test)" as $name
  | .print = ""
  | if $action == "attr" and $event.Key == "tier" then .slow[$name] = true
    elif $text and $test then .output[$package][$test] += $text
    elif $text and $text != "PASS\n" then .print = $text
    elif $action == "skip" and .slow[$name] then .skipped += [$name] | del(.output[$package][$test])
    elif $test and ($action == "pass" or $action == "skip") then del(.output[$package][$test])
    # The remaining output is that of the tests that have failed, or were running when the process ended.
    elif $action == "fail" and $test == null then .print = (.output[$package] // {} | add // "")
    else . end;
  if $event.Action != "end" then .print
  elif .skipped != [] then "these slow tests were skipped:\n\(.skipped | join("\n"))\n" | halt_error(1)
  elif .slow == {} then "no slow test has run\n" | halt_error(1)
  else "\(.slow | length) slow tests have run\n" end)
