package provider

import (
	"regexp"

	"meridian/store/seal"
)

// The exit codes with which a program can say why it has failed. They are those of sysexits.h.
const (
	exitTemporary     = 75 // EX_TEMPFAIL
	exitLoginRejected = 77 // EX_NOPERM
)

const (
	secretWords = `(pin|pass(word|phrase|code))`
	wrongWords  = `(incorrect|wrong|invalid|bad|locked|blocked|expired|rejected|mismatch)`
)

var (
	// rejectionCode matches the errors with which PKCS #11, Luna's tools and TPMs reject a login.
	rejectionCode = regexp.MustCompile(`(?i)CKR_PIN_|LUNA_RET_\w*(LOGIN|PIN|PASSWORD|CHALLENGE|AUTH)|` +
		`AUTH_FAIL|BAD_AUTH|RC_LOCKOUT|DA (counter|lockout)|authorization HMAC`)
	// wrongSecret matches the usual wordings of other tools for a PIN that was checked.
	wrongSecret = regexp.MustCompile(`(?i)` + describedAsWrong(secretWords))
	// outage matches the errors that come before any PIN is checked, even if they occur during a login. Those include
	// the other codes of PKCS #11, except CKR_OK. It must not match a progress message such as "connected".
	outage = regexp.MustCompile(`(?i)CKR_\w{3}|unreachable|unavailable|time(d )?out|no route|resolve|not present|` +
		`(not?|n't|to|error|while|lost) connect|disconnect|connect:|no such (file|host|device)|` +
		`(connection|network) (is |was )?(refused|reset|closed|aborted|lost|down|fail|error|problem)`)
	// failedLogin matches the wordings that tools use both for a wrong PIN and for an outage.
	failedLogin = regexp.MustCompile(`(?i)(authentication|authorization|log ?(in|on)) fail|` +
		describedAsWrong(`credentials?`))
	// mentionsLogin matches any other error that concerns a login, but also a prompt.
	mentionsLogin = regexp.MustCompile(`(?i)(\b|_)(` + secretWords + `|log ?(in|on))(\b|_)|authenticat`)
)

// describedAsWrong returns a pattern for phrases such as "wrong user PIN" and "PIN is locked".
func describedAsWrong(noun string) string {
	return `(\b|_)` + wrongWords + `[ _]?(\w+ )?` + noun + `\b|(\b|_)` + noun + `[ _]?(\w+ ){0,2}` + wrongWords
}

// isLoginRejected reports whether a failed program may have used up one of a device's logins. A failure that does not
// mention a login counts as temporary, because an unknown wording of an outage must not keep a region sealed.
// wasInterrupted says that a timeout or a shutdown ended the program.
func isLoginRejected(exitCode int, wasInterrupted bool, stdout, stderr []byte) bool {
	printed := func(pattern *regexp.Regexp) bool { return pattern.Match(stderr) || pattern.Match(stdout) }
	switch {
	case exitCode == exitTemporary:
		return false
	case exitCode == exitLoginRejected, printed(rejectionCode), printed(wrongSecret):
		return true
	case printed(outage):
		return false
	}
	return printed(failedLogin) || !wasInterrupted && mentionsLogin.Match(stderr)
}

// loginError is a program's error that also matches [seal.ErrLoginRejected].
type loginError struct{ error }

func (loginError) Is(target error) bool { return target == seal.ErrLoginRejected }
