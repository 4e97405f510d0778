package actions

import (
	"slices"
	"strings"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto/strictjson"
)

// itemParams builds the parameters of the items of one batch, and reuses its memory from item to item.
type itemParams struct {
	defaults []defaultParam
	fields   []strictjson.Field
	params   wire.Params
	own      []*ParamSpec // the parameters that the current item sets
}

// defaultParam is a parameter of the request that applies to all items.
type defaultParam struct {
	wire.Param
	spec *ParamSpec
}

// setDefaults takes the parameters of the single action from those of the request.
func (p *itemParams) setDefaults(single *Action, request wire.Params) {
	for i := range single.Params {
		spec := &single.Params[i]
		for _, param := range request.Prefix(spec.Name) {
			if spec.covers(param.Name) {
				p.defaults = append(p.defaults, defaultParam{param, spec})
			}
		}
	}
}

// checkDefaultContexts limits the default encryption contexts as if every item repeated them. Each item parses,
// evaluates and audits its contexts, so a small request could otherwise cause far more work than the largest body.
func (p *itemParams) checkDefaultContexts(items int) error {
	size := 0
	for _, param := range p.defaults {
		if param.spec.Type == TypeContext {
			size += len(param.Name) - len(param.spec.Name) + len(param.Value)
		}
	}
	if size*items > protocol.MaxBatchBytes {
		maxItems := int64(protocol.MaxBatchBytes / size)
		return wire.Invalid(protocol.ParamItems,
			"the default encryption contexts, counted once for each item, are over "+
				Decimal(protocol.MaxBatchBytes>>10)+" KiB; send at most "+Decimal(maxItems)+" items")
	}
	return nil
}

// merge returns the parameters of an item: the fields of the JSON object, and the defaults that those do not override.
// The result is valid until the next call, or until item is wiped.
func (p *itemParams) merge(item *Call, object []byte) (wire.Params, *wire.Error) {
	failure := p.parse(item, object)
	if failure != nil {
		return nil, failure
	}
	for _, param := range p.defaults {
		switch {
		case param.Name == paramDryRun && param.Value == "true": // no item can opt out of a dry run
			p.params = slices.DeleteFunc(p.params, func(own wire.Param) bool { return own.Name == paramDryRun })
		case p.overrides(param.spec):
			continue
		}
		p.params = append(p.params, param.Param)
	}
	name, found := p.params.Sort()
	if found {
		return nil, wire.InvalidName(name, "it is given twice")
	}
	return p.params, nil
}

// parse replaces the parameters with the fields of a JSON object. A null counts as absent. Unlike a single request, an
// item must not have unknown parameters, because a misspelled one would silently be replaced by its default.
func (p *itemParams) parse(item *Call, object []byte) *wire.Error {
	p.params = p.params[:0]
	p.own = p.own[:0]
	parser := strictjson.Parser{Limit: wire.MaxParams, Buffer: item.Scratch}
	fields, err := parser.Object(p.fields[:0], object)
	if err != nil { // splitItems has checked the syntax
		return wire.Invalid(protocol.ParamItems, "the item has more than "+Decimal(wire.MaxParams)+" parameters")
	}
	p.fields = fields
	specs := item.Action.Params
	for _, field := range fields {
		name := wire.UnsafeString(field.Name)
		at := 0
		for at < len(specs) && !specs[at].covers(name) {
			at++
		}
		switch {
		case at == len(specs):
			return wire.InvalidName(name, item.Action.Name+" has no such parameter")
		case field.Kind == strictjson.Null && name == specs[at].Name: // but not a pair of a context
			continue
		case !specs[at].accepts(name, field.Kind):
			return wire.InvalidName(name, "it must be a string")
		}
		p.params = append(p.params, wire.Param{Name: name, Value: wire.UnsafeString(field.Value)})
		p.own = append(p.own, &specs[at])
	}
	return nil
}

// overrides reports whether the item sets the parameter, or one that the parameter's default would make ineffective.
func (p *itemParams) overrides(spec *ParamSpec) bool {
	return slices.ContainsFunc(p.own, func(own *ParamSpec) bool { return own == spec || own.Unless == spec.Name })
}

// covers reports whether name is this parameter, or one of the flattened forms of this encryption context.
func (s *ParamSpec) covers(name string) bool {
	rest, found := strings.CutPrefix(name, s.Name)
	return found && (rest == "" || s.Type == TypeContext && rest[0] == '.')
}

// accepts reports whether a value of this JSON type may stand for the parameter. A string always may.
func (s *ParamSpec) accepts(name string, kind strictjson.Kind) bool {
	switch kind {
	case strictjson.Number:
		return s.Type == TypeInteger
	case strictjson.Boolean:
		return s.Name == paramDryRun
	case strictjson.Object:
		return name == s.Name && (s.Type == TypeContext || s.Type == TypeJSON)
	}
	return kind == strictjson.String
}
