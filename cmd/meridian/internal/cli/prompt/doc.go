// Package prompt reads typed input so that one Ctrl-C ends the wait. Commands handle that signal themselves, so it does
// not end a plain read of stdin.
package prompt
