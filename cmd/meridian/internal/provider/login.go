package provider

import (
	"regexp"

	"meridian/crypto/seal"
)

// The exit codes with which a program can say why it has failed. They are those of sysexits.h.
const (
	exitTemporary     = 75 // EX_TEMPFAIL
	exitLoginRejected = 77 // EX_NOPERM
)

const (
	secretWords = `(pin|pass(word|phrase|code)|credentials?)`
	wrongWords  = `(incorrect|wrong|invalid|bad|locked|blocked|expired|rejected|mismatch)`
)

var (
	// rejectedLogin matches the errors of PKCS #11, of Luna's and TPMs' tools, and the usual wordings of other tools.
	rejectedLogin = regexp.MustCompile(`(?i)CKR_PIN_|LUNA_RET_\w*(LOGIN|PIN|PASSWORD|CHALLENGE|AUTH)|` +
		`(AUTH_FAIL|BAD_AUTH|RC_LOCKOUT)|DA (counter|lockout)|authorization (failure|HMAC)|authentication fail|` +
		`(\b|_)` + wrongWords + `[ _]?(\w+ )?` + secretWords + `\b|` +
		`(\b|_)` + secretWords + `[ _]?(\w+ ){0,2}` + wrongWords)
	// unreachable matches the errors that come before any PIN is checked, even if they occur during a login.
	unreachable = regexp.MustCompile(`(?i)CKR_(DEVICE_|TOKEN_NOT_|SLOT_|SESSION_|HOST_MEMORY)|connect|unreachable|` +
		`unavailable|time(d )?out|no route|network|resolve|no such (file|host|device)|not present`)
	// mentionsLogin matches any other error that concerns a login.
	mentionsLogin = regexp.MustCompile(`(?i)(\b|_)(` + secretWords + `|log ?(in|on))(\b|_)|authenticat`)
)

// isLoginRejected reports whether a failed program may have used up one of a device's logins. A failure that does not
// mention a login counts as temporary, because an unknown wording of an outage must not keep a region sealed.
func isLoginRejected(exitCode int, stdout, stderr []byte) bool {
	switch {
	case exitCode == exitTemporary:
		return false
	case exitCode == exitLoginRejected, rejectedLogin.Match(stderr), rejectedLogin.Match(stdout):
		return true
	}
	return mentionsLogin.Match(stderr) && !unreachable.Match(stderr)
}

// loginError is a program's error that also matches [seal.ErrLoginRejected].
type loginError struct{ error }

func (loginError) Is(target error) bool { return target == seal.ErrLoginRejected }
