package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// contextFlags are the flags that take an encryption context.
var contextFlags = []string{"context", "to-context"}

// ContextReadings holds both readings of a flag for an encryption context. They differ for a JSON object that contains
// "=", which releases up to 0.8.0 read as one NAME=VALUE pair. Ciphertexts, policies and journals may have that former
// reading.
type ContextReadings struct {
	// UsesFormer is set by a command that has turned to the former reading, so that its errors do not advise it.
	UsesFormer bool

	flag            string
	current, former []string // NAME=VALUE pairs
	jsonErr         error    // why a JSON object with "=" is not an encryption context
}

const formerContextAnnotation = "meridian-former-context"

// AcceptFormerContext lets a command start with a --context of which only the former reading is valid. Unless the
// command ignores the context, it must then use that reading, or return [ContextReadings.Err].
func AcceptFormerContext(c *cobra.Command) { annotate(c, formerContextAnnotation, []string{"context"}) }

// ReadingsOfContext returns the readings of the command's --context.
func ReadingsOfContext(c *cobra.Command) *ContextReadings { return readingsOf(c, "context") }

func readingsOf(c *cobra.Command, name string) *ContextReadings {
	if flag := c.Flags().Lookup(name); flag != nil {
		if list, ok := flag.Value.(checkedList); ok {
			return list.readings
		}
	}
	return new(ContextReadings)
}

// Former returns the pairs of the former reading, or nil if that is the current one or is not valid.
func (r *ContextReadings) Former() []string {
	if _, err := ContextJSON(r.former); err != nil || slices.Equal(r.former, r.current) {
		return nil
	}
	return r.former
}

// FormerSpelling returns a single flag whose current reading is the former reading of all occurrences.
func (r *ContextReadings) FormerSpelling() string {
	object, _ := ContextJSON(r.Former()) // Former returns only valid pairs
	// These are the characters that a shell may interpret in single quotes. ShellQuote would make the JSON unreadable.
	object = strings.NewReplacer(`'`, `\u0027`, `\\`, `\u005c`).Replace(object)
	return fmt.Sprintf("--%s '%s'", r.flag, object)
}

// Advice says how to write the former reading, which must differ from the current one.
func (r *ContextReadings) Advice() string {
	return `Up to 0.8.0, a JSON object with "=" was read as one NAME=VALUE pair. That context is now written ` +
		r.FormerSpelling()
}

// Err returns a usage error if the current reading is not valid.
func (r *ContextReadings) Err() error {
	if r.jsonErr != nil {
		return clierr.UsageError("%w", r.jsonErr)
	}
	_, err := ContextJSON(r.current)
	return err
}

// checkContextFlags rejects a JSON object that is not an encryption context, unless the command accepts the former
// reading.
func checkContextFlags(c *cobra.Command) error {
	for _, name := range contextFlags {
		if r := readingsOf(c, name); r.jsonErr != nil {
			if _, accepts := c.Flags().Lookup(name).Annotations[formerContextAnnotation]; !accepts {
				return r.Err()
			}
		}
	}
	return nil
}

// MayBeWrongContext reports whether a wrong encryption context can cause an error. That includes every denial, because
// a policy can have a condition on the context, and the response does not say so.
func MayBeWrongContext(err error) bool {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return IsPermissionDenied(e) || e.Code == protocol.CodeInvalidParameter && isCiphertextRejected(e)
	}
	code := clierr.ExitCode(err)
	return code == clierr.ExitVerification || code == clierr.ExitFailedRows || errors.Is(err, ErrPermissionsDiffer)
}

// ErrPermissionsDiffer marks an error about a user whose permissions are not those that the flags describe.
var ErrPermissionsDiffer = errors.New("differs")

// adviseOnFormerContext adds the spelling of the former reading to an error that the current reading may have caused.
func adviseOnFormerContext(c *cobra.Command, err error) error {
	for _, name := range contextFlags {
		r := readingsOf(c, name)
		if r.Former() == nil || r.UsesFormer || r.Err() == nil && !MayBeWrongContext(err) {
			continue
		}
		err = fmt.Errorf("%w. %s", err, r.Advice())
	}
	return err
}
