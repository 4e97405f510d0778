package dev

import (
	"fmt"
	"io"
	"strings"
	"time"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/target"
)

// writeBanner prints the running regions and the commands to try next.
func writeBanner(w io.Writer, l *devregion.Layout, keys []demoKey, o devOptions, unusableKeys int, took time.Duration) {
	data := "is in a temporary directory and is deleted on exit"
	if o.persist != "" {
		data = "is kept in " + l.Dir
	}
	fmt.Fprintf(w, "meridian %s dev mode: data %s. Do not use in production.\n\n", process.Version(), data)
	width := 0
	for _, r := range l.Regions {
		width = max(width, len(r.ID))
	}
	for i, r := range l.Regions {
		for j, n := range r.Nodes {
			label := ""
			id := ""
			if j == 0 {
				label = "region"
				id = r.ID
			}
			fmt.Fprintf(w, "  %-8s %-*s     %s   %s\n", label, width, id, n.Endpoint(), n.HTTPEndpoint())
		}
		fmt.Fprintf(w, "  %-8s alias/demo  %s  %s\n", "key", shortID(keys[i].id), keys[i].spec)
	}
	if o.pair {
		condition := "either can be lost"
		if unusableKeys > 0 {
			condition = "FIPS-only nodes or certified builds cannot use some keys"
		}
		fmt.Fprintf(w, "  %-8s %s and %s: %s\n", "pair", l.Regions[0].ID, l.Regions[1].ID, condition)
	}
	if login, _ := target.SelectLogin(target.Getenv(target.RegionVariable)); login != nil { // other commands report the error
		fmt.Fprintf(w, "\n  You are logged in, so without the eval below, COMMANDS GO TO %s.\n", cliout.Printable(login.Region))
	}
	first := l.Regions[0].Nodes[0]
	fmt.Fprintf(w, `
  In another terminal:
    eval "$(meridian dev env)"    # repeat after each start
    meridian encrypt alias/demo hello
    meridian console              # look at it in a browser

  Official Alibaba Cloud tools work unmodified, for example:
    aliyun kms Encrypt --KeyId alias/demo --Plaintext aGVsbG8= --endpoint %s --insecure
    (Go, Java, Python, Node, Terraform snippets: meridian dev snippets)

ready in %.2f s
`, first.HTTP, took.Seconds())
}

// shortID abbreviates an id to its first and last four characters.
func shortID(id string) string {
	plain := strings.ReplaceAll(id, "-", "")
	if len(plain) < 12 {
		return id
	}
	return plain[:4] + "…" + plain[len(plain)-4:]
}
