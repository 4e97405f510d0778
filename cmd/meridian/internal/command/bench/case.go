package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/crypto"
)

// maxDataKey is the largest NumberOfBytes that GenerateDataKey accepts.
const maxDataKey = 1024

// benchCase is one action at one size.
type benchCase struct {
	action benchAction
	size   int // bytes of plaintext; zero if the action has none
	weight int
	params map[string]string

	batchAction string // with --batch, the action that is called instead
}

// actionName returns the name of the action that the case calls.
func (c *benchCase) actionName() string { return cmp.Or(c.batchAction, c.action.name) }

// benchAction describes how to call an API action.
type benchAction struct {
	name    string
	sized   bool   // the action depends on --size
	maxSize int    // zero means the API's plaintext limit
	write   bool   // the action modifies the key, so it runs only on a key created for the benchmark
	spec    string // the spec of the key to create, if the action does not work with the default
	// params returns the request parameters. blob is a ciphertext of size bytes of plaintext.
	params func(key string, size int, blob string) map[string]string
}

// benchActions are the actions that --actions accepts.
var benchActions = []benchAction{
	{name: protocol.ActionEncrypt, sized: true, params: func(key string, size int, _ string) map[string]string {
		return map[string]string{"KeyId": key, "Plaintext": loadgen.RandomBase64(size)}
	}},
	{name: protocol.ActionDecrypt, sized: true, params: func(_ string, _ int, blob string) map[string]string {
		return map[string]string{"CiphertextBlob": blob}
	}},
	{name: protocol.ActionGenerateDataKey, sized: true, maxSize: maxDataKey, params: dataKeyParams},
	{name: protocol.ActionGenerateDataKeyWithoutPlaintext, sized: true, maxSize: maxDataKey, params: dataKeyParams},
	{name: protocol.ActionReEncrypt, sized: true, params: func(key string, _ int, blob string) map[string]string {
		return map[string]string{"CiphertextBlob": blob, "DestinationKeyId": key}
	}},
	{
		name: protocol.ActionGenerateMac, sized: true, maxSize: protocol.MaxMessageBytes,
		spec: crypto.AlgorithmHMAC256.Spec(),
		params: func(key string, size int, _ string) map[string]string {
			return map[string]string{"KeyId": key, "Message": loadgen.RandomBase64(size)}
		},
	},
	{name: protocol.ActionAsymmetricSign, spec: crypto.AlgorithmECP256.Spec(), params: keyParams}, // see addSignParams
	{name: protocol.ActionDescribeKey, params: keyParams},
	{name: protocol.ActionListKeys, params: noParams},
	{name: protocol.ActionListAliases, params: noParams},
	{name: protocol.ActionDescribeRegions, params: noParams},
	{
		name:  protocol.ActionUpdateKeyDescription,
		write: true,
		params: func(key string, _ int, _ string) map[string]string {
			return map[string]string{"KeyId": key, "Description": benchDescription}
		},
	},
}

// benchDescription is the description of the keys that the benchmark creates.
const benchDescription = "made by meridian bench"

func dataKeyParams(key string, size int, _ string) map[string]string {
	return map[string]string{"KeyId": key, "NumberOfBytes": strconv.Itoa(size)}
}

func keyParams(key string, _ int, _ string) map[string]string { return map[string]string{"KeyId": key} }

func noParams(string, int, string) map[string]string { return map[string]string{} }

func benchActionNames() []string {
	names := make([]string, len(benchActions))
	for i, a := range benchActions {
		names[i] = a.name
	}
	return names
}

// parseCases parses a list of ACTION or ACTION=WEIGHT and returns a case for each action and size. A size that is too
// large for an action is skipped and reported to note. It is an error if no case remains.
func parseCases(actions []string, sizes []int, note func(string)) ([]benchCase, error) {
	for _, size := range sizes {
		if size < 1 || size > protocol.MaxPlaintextBytes {
			return nil, clierr.UsageError("--size %d: must be 1 to %d", size, protocol.MaxPlaintextBytes)
		}
	}
	var cases []benchCase
	for _, text := range actions {
		name, weightText, weighted := strings.Cut(strings.TrimSpace(text), "=")
		weight := 1
		if weighted {
			n, err := strconv.Atoi(weightText)
			if err != nil || n < 1 || n > 1000 {
				return nil, clierr.UsageError("--actions %q: a weight must be a number from 1 to 1000", text)
			}
			weight = n
		}
		i := slices.IndexFunc(benchActions, func(a benchAction) bool { return a.name == name })
		if i < 0 {
			return nil, clierr.UsageError("--actions: %q is not one of %s", name, strings.Join(benchActionNames(), ", "))
		}
		if slices.ContainsFunc(cases, func(c benchCase) bool { return c.action.name == name }) {
			return nil, clierr.UsageError("--actions: %s is given twice", name)
		}
		a := benchActions[i]
		if !a.sized {
			cases = append(cases, benchCase{action: a, weight: weight})
			continue
		}
		for _, size := range slices.Compact(slices.Sorted(slices.Values(sizes))) {
			if a.maxSize > 0 && size > a.maxSize {
				note(fmt.Sprintf("%s takes at most %d bytes; skipping size %d", name, a.maxSize, size))
				continue
			}
			cases = append(cases, benchCase{action: a, size: size, weight: weight})
		}
	}
	if len(cases) == 0 {
		return nil, clierr.UsageError("none of the actions %s supports size %v", strings.Join(actions, ", "), sizes)
	}
	return cases, nil
}
