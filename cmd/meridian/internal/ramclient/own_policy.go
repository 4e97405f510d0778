package ramclient

import "strings"

// OwnPolicyName returns the name of a user's own policy: the user's name, with "-" in place of the characters that a
// policy name cannot have.
func OwnPolicyName(user string) string { return strings.NewReplacer(".", "-", "_", "-").Replace(user) }

// OwnPolicyDescription returns the description that distinguishes a user's own policy from an unrelated policy with the
// same name.
func OwnPolicyDescription(user string) string { return "The own policy of user " + user + "." }
