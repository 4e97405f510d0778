package actions

import (
	"errors"
	"strconv"
	"strings"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// Parameters that hold an encryption context, with the dot behind which the names of flattened ones stand.
const (
	contextOfBlob        = "EncryptionContext."
	contextOfSource      = "SourceEncryptionContext."
	contextOfDestination = "DestinationEncryptionContext."
)

// givenContext is an encryption context of a request.
type givenContext struct {
	crypto.Context
	// asNames, if not nil, is what the first release made of numbered pairs: a context of the names 1.Key, 1.Value and so on.
	// Ciphertexts may be bound to it.
	asNames *crypto.Context
}

// sealing is the context that a new ciphertext is bound to, so that every node of the region opens it.
func (g givenContext) sealing(v *store.View) crypto.Context {
	if g.asNames != nil && !knowsForms(v) {
		return *g.asNames
	}
	return g.Context
}

// knowsForms says that every node of the region opens what is sealed in forms that the first release did not know.
func knowsForms(v *store.View) bool {
	region, _ := v.Region()
	return region.FeatureLevel >= store.SealingLevel
}

// encryptionContext reads an encryption context of a request: a JSON object in the parameter, or NAME.KEY=value
// parameters, where KEY is all that follows the first dot, or a list of pairs, NAME.N.Key=... and NAME.N.Value=... Both
// at once are refused.
func (c *Call) encryptionContext(prefix string) (given givenContext, err error) {
	name := prefix[:len(prefix)-1]
	text := c.Params.Value(name)
	flattened := c.Params.Prefix(prefix)
	switch {
	case len(flattened) == 0:
		given.Context, err = crypto.ParseContext(wire.BytesOf(text))
	case text != "":
		return given, wire.Invalid(name, "it is given as one text and as "+prefix+"KEY parameters; send one form")
	default:
		given, err = flattenedContext(prefix, flattened)
	}
	if refused := contextRefusal(name, err); refused != nil {
		return given, refused
	}
	return given, err
}

func flattenedContext(prefix string, flattened wire.Params) (givenContext, error) {
	named := make([]crypto.Pair, len(flattened))
	for i, p := range flattened {
		named[i] = crypto.Pair{Name: p.Name[len(prefix):], Value: p.Value}
	}
	asNames, err := crypto.NewContext(named)
	if listed, ok := listedPairs(named); ok && err == nil {
		if context, err := crypto.NewContext(listed); err == nil { // else a name is empty, or given twice
			return givenContext{context, &asNames}, nil
		}
	}
	return givenContext{Context: asNames}, err
}

// meant is the context that policies judge. One of the names 1.Key, 1.Value and so on opens what the first release sealed for the
// pairs that they list, and must not get past a Deny of those.
func meant(context crypto.Context) crypto.Context {
	if _, numbered := context.Value("1.Key"); !numbered {
		return context
	}
	if listed, ok := listedPairs(context.Pairs()); ok {
		if pairs, err := crypto.NewContext(listed); err == nil {
			return pairs
		}
	}
	return context
}

// listedPairs are the pairs that the names N.Key and N.Value stand for: only if there are no others, from 1 on without a gap.
func listedPairs(named []crypto.Pair) (listed []crypto.Pair, ok bool) {
	listed = make([]crypto.Pair, len(named)/2)
	for _, p := range named {
		number, part, _ := strings.Cut(p.Name, ".")
		n, err := strconv.Atoi(number)
		if err != nil || n < 1 || n > len(listed) || strconv.Itoa(n) != number {
			return nil, false
		}
		switch part {
		case "Key":
			listed[n-1].Name = p.Value
		case "Value":
			listed[n-1].Value = p.Value
		default:
			return nil, false
		}
	}
	return listed, 2*len(listed) == len(named) // no name comes twice, so each number has both
}

// contextRefusal names the parameter and the reason; reasons repeat nothing of a context.
func contextRefusal(name string, err error) *wire.Error {
	if fault, ok := errors.AsType[*crypto.ContextError](err); ok {
		return wire.Invalid(name, fault.Reason)
	}
	return nil
}
