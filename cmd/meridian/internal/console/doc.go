// Package console serves the read-only web pages of `meridian console`.
//
// A [Console] runs on the user's own machine. It renders each page from API calls that it signs with the command line's
// access key, so the nodes serve no pages, and policies and the audit log apply as they do to commands. It fetches
// through the same packages as the commands: kms, cli and regionstatus.
//
// # Pages
//
// Each page has a Go file with a loader, and a template of the same name. A loader never fails: it keeps each part of
// the page as a [result], and the template shows a [failure] in the place of that part. The number of API calls of a
// page must not depend on the size of the region. All pages are in one directory, so links are relative.
//
// The overview does not wait for a region that hangs. It shows that region's last report with its time, and never as
// healthy. The linter makes a call for each key and user that a policy names, so a page limits those calls and says
// when the check is incomplete.
//
// Text from a region reaches a page only through html/template, and a shell command only through [shell]. Every
// rendered page passes through [escapeBidi], so a template need not handle direction overrides.
//
// # Access
//
// Every user of the machine can connect to a loopback port, and every web page can make the browser do so. [guard]
// keeps both out.
//
// A request needs a cookie, which only the first browser to open the printed URL gets. The cookie is HttpOnly,
// SameSite=Strict and limited to a random path. The used URL does not reveal that path: the browser keeps it in local
// storage. Other Host headers get 403, which stops DNS rebinding. The content security policy allows no inline script,
// no other host and no framing.
package console
