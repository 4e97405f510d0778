package workload

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"meridian/store/storepb"
)

// Limits of people and their lock-outs.
const (
	// MaxNameBytes limits the name that a session takes from a claim. It fits any e-mail address.
	MaxNameBytes = 254
	// MaxLockOuts limits the lock-outs that a region makes in one issuer. Lifted ones and those of its partner count.
	MaxLockOuts = 100_000
	// MaxPeoplePerCall limits the people in one call and in one command.
	MaxPeoplePerCall = 100
)

// CheckName returns an error unless the value of a claim can be the name of a session.
func CheckName(text string) error {
	if len(text) > MaxNameBytes {
		return fmt.Errorf("it is longer than %d bytes", MaxNameBytes)
	}
	return CheckSubject(text)
}

// CheckPerson returns an error unless text can name the person of a lock-out.
func CheckPerson(text string) error {
	switch {
	case strings.TrimSpace(text) != text:
		return errors.New("it starts or ends with white space")
	case strings.Contains(text, "*"):
		return errors.New("a lock-out takes no wildcard")
	}
	return CheckSubject(text)
}

// CanLockOut reports whether a command may set or lift the lock-out of a person, given the stored one, which may be nil.
// Newer characters are allowed only if that has some too. Its existence is not enough, because the lower case of a newer
// character can be in Unicode 15.
func CanLockOut(person string, stored *storepb.LockOut) bool {
	return !HasNewerCharacter(person) || HasNewerCharacter(stored.GetPerson())
}

// CheckCreator returns an error unless the creator of another region's access key is well formed.
func CheckCreator(p *storepb.Person) error {
	if !IsIssuerID(p.IssuerId) || CheckSubject(p.Subject) != nil || p.Name != "" && CheckName(p.Name) != nil {
		return errors.New("the creator of an access key is malformed")
	}
	return nil
}

// LockOutID returns the id of the lock-out of a subject or a name. It ignores case, as e-mail addresses do, and has a
// fixed length.
func LockOutID(issuerID, person string) string {
	return fmt.Sprintf("%s/%.16x", issuerID, sha256.Sum256([]byte(strings.Map(toLower, person))))
}

var lockOutID = regexp.MustCompile(`^` + issuerIDPattern + `/[0-9a-f]{32}$`)

// IsLockOutID reports whether text has the form that LockOutID returns.
func IsLockOutID(text string) bool { return lockOutID.MatchString(text) }

// LockOutIDs returns the ids of the lock-outs that would apply to a person. p may be nil.
func LockOutIDs(p *storepb.Person) (ids []string) {
	for _, text := range []string{p.GetSubject(), p.GetName()} {
		if text != "" {
			ids = append(ids, LockOutID(p.IssuerId, text))
		}
	}
	return ids
}

// Rejects reports whether a lock-out rejects a token or a session that was issued at a time. l may be nil.
func Rejects(l *storepb.LockOut, issued time.Time) bool {
	return l != nil && (storepb.IsRevoked(l.Revocations) || issued.UnixMilli() <= l.LiftedMs)
}
