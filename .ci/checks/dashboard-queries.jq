# Lists the query of each panel and variable of the Grafana dashboard, with Grafana's default rate interval.
[
  (.. | objects | select(has("targets")) | .title as $title | .targets[] | {name: "\($title) \(.refId)", expr}),
  (.templating.list[] | select(.type == "query")
    | {name, expr: (.query | capture("^label_values\\((?<selector>.+), \\w+\\)$").selector)})
]
| map(.expr |= gsub("\\$__rate_interval"; "1m"))
