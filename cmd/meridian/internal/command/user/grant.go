package user

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store/policy"
)

// word is one that --allow takes, with all that the verb of its name calls, for a symmetric key and for a pair.
type word struct{ name, means, symmetric, pair string }

// findVersion is what a verb asks about a pair before it uses it.
const findVersion = " DescribeKey ListKeyVersions"

var words = []word{
	{"encrypt", "", "Encrypt", "AsymmetricEncrypt Encrypt" + findVersion}, // the verb learns from Encrypt that the key is a pair
	{"decrypt", "", "Decrypt", "AsymmetricDecrypt" + findVersion},
	{"datakey", "", "GenerateDataKey GenerateDataKeyWithoutPlaintext", ""},
	{"reencrypt", "from and to the key", "ReEncryptFrom ReEncryptTo", "ReEncryptFrom" + findVersion},
	{"sign", "", "", "AsymmetricSign GetPublicKey" + findVersion},
	{"verify", "", "", "AsymmetricVerify GetPublicKey" + findVersion},
	{"public-key", "", "", "GetPublicKey" + findVersion},
	{"describe", "key describe, key versions", "DescribeKey DescribeKeyVersion ListAliasesByKeyId ListKeyVersions", "DescribeKey DescribeKeyVersion ListAliasesByKeyId ListKeyVersions"},
	{"list", "key list, alias list: ids and aliases of all keys", "ListAliases ListKeys", "ListAliases ListKeys"},
	{"move-out", "migrate, in the source; its verify needs decrypt too", "DescribeKey ExportDataKey GetTransportKey ListAliasesByKeyId ListTrustedRegions", ""},
	{"move-in", "migrate, in the destination; likewise", "DescribeKey Encrypt GetTransportKey ListAliasesByKeyId ListTrustedRegions", ""},
}

func wordNames() []string { return each(words, func(w word) string { return w.name }) }

func wordsHelp() string {
	var plain, explained string
	for _, w := range words {
		if w.means == "" {
			plain += w.name + ", "
		} else {
			explained += fmt.Sprintf("\n  %-10s %s", w.name, w.means)
		}
	}
	return "--allow takes actions such as kms:CreateKeyVersion, and words for all that a verb needs:\n  " + strings.TrimSuffix(plain, ", ") + explained
}

// grant is what the flags of `user create` allow.
type grant struct{ keys, allow, context []string }

func (g *grant) addTo(c *cobra.Command, v *cli.Verb) {
	c.Flags().StringArrayVar(&g.keys, "key", nil, "a `KEY` that the user may use (repeatable)")
	c.Flags().StringSliceVar(&g.allow, "allow", nil, "`WORDS` for what it may do with them, such as encrypt,decrypt")
	c.Flags().StringArrayVar(&g.context, "context", nil, "`NAME=VALUE` that the encryption context must have (repeatable)")
	_ = c.RegisterFlagCompletionFunc("key", v.CompleteKeyFlag) // the flag is there
	cli.CompleteFlag(c, "allow", wordNames())
}

// need is what the table of actions says about a permission.
type need struct {
	onKey, onAlias bool
	context        bool // requests have one
}

// needOf takes a name without kms:.
func needOf(name string) (n need, known bool) {
	for _, a := range protocol.Actions() {
		for _, p := range a.Permissions {
			if p.Action == "kms:"+name {
				known = true
				n.onKey = n.onKey || p.Resource == protocol.ResourceKey
				n.onAlias = n.onAlias || p.Resource == protocol.ResourceAlias
				n.context = n.context || a.HasContext
			}
		}
	}
	return n, known
}

// wordOf reads an item of --allow.
func wordOf(text string) (word, error) {
	if i := slices.Index(wordNames(), text); i >= 0 {
		return words[i], nil
	}
	name, prefixed := strings.CutPrefix(text, "kms:")
	switch n, known := needOf(name); {
	case !prefixed || !known:
		return word{}, cli.UsageError("--allow %q: want %s, or an action such as kms:Decrypt", text, strings.Join(wordNames(), ", "))
	case n.onAlias:
		return word{}, cli.UsageError("--allow %s: that is judged for an alias too, so it takes a policy of yours: meridian policy put, and --policy", text)
	}
	return word{name: text, symmetric: name, pair: name}, nil
}

// document is the policy that allows what the flags say; empty if they say nothing.
func (g *grant) document(ctx context.Context, s *cli.Session) (string, error) {
	switch {
	case len(g.keys)+len(g.allow)+len(g.context) == 0:
		return "", nil
	case len(g.keys) == 0:
		return "", cli.UsageError("--allow and --context need --key KEY; for all keys there is --policy AliyunKMSCryptoUserAccess")
	case len(g.allow) == 0:
		return "", cli.UsageError("--key needs --allow with some of %s", strings.Join(wordNames(), ", "))
	}
	if err := cli.AddContext(map[string]string{}, "", g.context); err != nil {
		return "", err
	}
	var allowed []word
	for _, text := range g.allow {
		w, err := wordOf(text)
		if err != nil {
			return "", err
		}
		allowed = append(allowed, w)
	}
	var keys []cli.Key
	for _, text := range g.keys {
		_, k, err := s.Find(ctx, text)
		if err != nil {
			return "", err
		}
		keys = append(keys, k)
	}
	if s.Explain {
		return cli.Told("PolicyDocument", "the keys' ARNs"), nil
	}
	return compose(allowed, keys, g.context)
}

// statement is one that allows.
type statement struct {
	Effect           string
	Action, Resource []string
	Condition        map[string]map[string]string `json:",omitempty"`
}

// compose writes the policy. Only actions whose requests have a context get the condition, which nothing else could meet.
func compose(allowed []word, keys []cli.Key, context []string) (string, error) {
	bound := statement{Condition: conditionOf(context)}
	var symmetric, pairs, region statement
	for _, k := range keys {
		if err := checkFit(k, allowed, context); err != nil {
			return "", err
		}
	}
	for _, w := range allowed {
		if !slices.ContainsFunc(keys, func(k cli.Key) bool { return w.actionsOn(k) != nil }) {
			return "", cli.UsageError("--allow %s: none of the keys can do that; meridian key list shows their specs", w.name)
		}
		for _, k := range keys {
			for _, name := range w.actionsOn(k) {
				switch n, _ := needOf(name); {
				case !n.onKey:
					region.add(name, "*")
				case isPair(k):
					pairs.add(name, k.ARN)
				case n.context && context != nil:
					bound.add(name, k.ARN)
				default:
					symmetric.add(name, k.ARN)
				}
			}
		}
	}
	if context != nil && bound.Action == nil {
		return "", cli.UsageError("--context would bind nothing: none of what --allow names has an encryption context")
	}
	statements := slices.DeleteFunc([]statement{bound, symmetric, pairs, region}, func(s statement) bool { return s.Action == nil })
	text, _ := json.Marshal(struct { // texts can't fail
		Version   string
		Statement []statement
	}{"1", statements})
	if len(text) > protocol.MaxPolicyBytes {
		return "", cli.UsageError("the policy would have %d bytes, and %d are the most: tag the keys, and name the tag in a policy of yours (meridian policy put)", len(text), protocol.MaxPolicyBytes)
	}
	return string(text), nil
}

// checkFit refuses a key that would be of no use to the user, or of more than the flags say.
func checkFit(k cli.Key, allowed []word, context []string) error {
	switch {
	case isPair(k) && context != nil:
		return cli.UsageError("key %s is %s, and an asymmetric key takes no --context", k.ID, k.Spec)
	case !slices.ContainsFunc(allowed, func(w word) bool { return w.actionsOn(k) != nil }):
		return cli.UsageError("key %s is %s for %s, and can do nothing of what --allow names", k.ID, k.Spec, k.Usage)
	}
	return nil
}

func isPair(k cli.Key) bool { return !cli.AlgorithmOf(k.Spec).Symmetric() }

// actionsOn is nil for a key that can't do what the word says.
func (w word) actionsOn(k cli.Key) []string {
	switch {
	case isPair(k) && w.pair != "":
		return strings.Fields(w.pair)
	case !isPair(k) && w.symmetric != "":
		return strings.Fields(w.symmetric)
	}
	return nil
}

func (s *statement) add(action, resource string) {
	with := func(list []string, item string) []string {
		return slices.Compact(slices.Sorted(slices.Values(append(list, item))))
	}
	s.Effect, s.Action, s.Resource = "Allow", with(s.Action, "kms:"+action), with(s.Resource, resource)
}

func conditionOf(context []string) map[string]map[string]string {
	equal := map[string]string{}
	for _, pair := range context {
		name, value, _ := strings.Cut(pair, "=")
		equal[policy.KeyContext+name] = value
	}
	return map[string]map[string]string{"StringEquals": equal}
}
