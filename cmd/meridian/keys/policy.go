package keys

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/cli"
	"meridian/store/policy"
)

// maxPolicyBytes is the longest policy of a key (API page SetKeyPolicy).
const maxPolicyBytes = 32768

// policyView is the result of `meridian key policy get`.
type policyView struct {
	KeyID  string `json:"key_id"`
	Policy string `json:"policy"` // JSON, as it was put
	cli.Answered
}

func newKeyPolicyCommand(v *cli.Verb) *cobra.Command {
	c := &cobra.Command{Use: "policy", Short: "Show and replace the policy of a key"}
	c.AddCommand(newKeyPolicyGetCommand(v), newKeyPolicyPutCommand(v))
	return c
}

func newKeyPolicyGetCommand(v *cli.Verb) *cobra.Command {
	var file dataFlags
	c := &cobra.Command{
		Use:     "get KEY",
		Short:   "Show the policy of a key",
		Example: `  meridian key policy get alias/payments > policy.json`,
	}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		id, err := s.KeyID(ctx, key)
		if err != nil {
			return err
		}
		var answer struct{ Policy string }
		resp, err := s.Call(ctx, "GetKeyPolicy", map[string]string{"KeyId": id}, &answer)
		if err != nil {
			return err
		}
		return file.writeResult(s, policyView{id, answer.Policy, cli.AnsweredBy(resp)}, func(w io.Writer) {
			var pretty bytes.Buffer
			if err := json.Indent(&pretty, []byte(answer.Policy), "", "  "); err != nil {
				pretty.WriteString(answer.Policy) // another service's
			}
			for line := range strings.Lines(pretty.String()) {
				if line = strings.TrimSuffix(line, "\n"); cli.IsTerminal(s.Out) {
					line = cli.Printable(line)
				}
				fmt.Fprintln(w, line)
			}
		})
	})
	file.addOutTo(c)
	return c
}

func newKeyPolicyPutCommand(v *cli.Verb) *cobra.Command {
	var file dataFlags
	var dryRun bool
	c := &cobra.Command{
		Use:   "put KEY",
		Short: "Replace the policy of a key",
		Long: `Replaces the policy of a key by one from a file or stdin: JSON, up to 32768 bytes.
The region judges what is in it. A user gets what it grants only if that user exists
now: one that is made later gains nothing until the policy is put again.`,
		Example: `  meridian key policy put alias/payments --in policy.json`,
	}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		policy, err := file.readPolicy(s)
		if err != nil {
			return err
		}
		id, err := s.KeyID(ctx, key)
		if err != nil {
			return err
		}
		if dryRun && !s.Explain {
			k, err := possible(ctx, s, id, "put policy", "PendingDeletion")
			if err != nil {
				return err
			}
			warnOfStrangers(ctx, s, policy)
			return wouldDo(s, "replace", "the policy of key "+k.ID, "")
		}
		err = carryOut(ctx, s, "SetKeyPolicy", map[string]string{"KeyId": id, "Policy": policy}, change{Done: "policy replaced", Key: id}, fmt.Sprintf("key %s has the policy", id))
		if err == nil {
			warnOfStrangers(ctx, s, policy)
		}
		return err
	})
	file.addInTo(c)
	cli.AddDryRun(c, &dryRun)
	return c
}

// warnOfStrangers names the users in a key's policy that the region does not have.
func warnOfStrangers(ctx context.Context, s *cli.Session, document string) {
	p, err := policy.ParseKey(document) // the region says what is wrong with it
	if err != nil || !strings.Contains(document, ":user") {
		return
	}
	account, _, err := s.Account(ctx)
	for _, name := range p.Users(account) {
		if _, err = s.CallRAM(ctx, "GetUser", map[string]string{"UserName": name}, nil); cli.ExitOf(err) == cli.ExitNotFound || cli.ExitOf(err) == cli.ExitUsage {
			s.Warn("There is no user %s: it gains nothing, nor does one that is made later, until the policy is put again.", name)
			err = nil
		} else if err != nil {
			break
		}
	}
	if err != nil {
		s.Warn("Users that do not exist gain nothing; whether those in the policy do is not known: %v", err)
	}
}

// readPolicy reads the text of a policy.
func (f *dataFlags) readPolicy(s *cli.Session) (string, error) {
	text, err := readIn(s, f.in, "the policy", maxPolicyBytes)
	switch {
	case err != nil:
		return "", err
	case !json.Valid(text):
		return "", cli.UsageError("the policy is no JSON: %w", json.Unmarshal(text, new(any)))
	}
	return string(bytes.TrimSpace(text)), nil
}
