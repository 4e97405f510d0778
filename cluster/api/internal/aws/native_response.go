package aws

import (
	"fmt"
	"strconv"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/crypto/strictjson"
)

// parseNative parses an action's response.
func (x *Exchange) parseNative(response []byte) object {
	fields, err := x.parser().Object(x.fields[:0], response)
	x.checkNative(err)
	x.fields = fields
	return fields
}

// parseNativeWith parses an object or a list inside an action's response.
func (x *Exchange) parseNativeWith(
	parse func([]strictjson.Field, []byte) ([]strictjson.Field, *strictjson.Error), text string,
) object {
	fields, err := parse(nil, wire.UnsafeBytes(text))
	x.checkNative(err)
	return fields
}

// nativeEntries returns the entries of the list outer.inner in an action's response.
func (x *Exchange) nativeEntries(native object, outer, inner string) []strictjson.Field {
	list := x.parseNativeWith(x.parser().Object, native.text(outer))
	return x.parseNativeWith(x.parser().Array, list.text(inner))
}

// nativeNumber returns an integer in an action's response.
func (x *Exchange) nativeNumber(native object, name string) int64 {
	n, err := strconv.ParseInt(native.text(name), 10, 64)
	if err != nil {
		x.reject(x.call.Failure(fmt.Errorf("aws: %s in the response of %s: %w", name, x.action, err)))
	}
	return n
}

// nativeTime returns a timestamp in an action's response, or the zero time if the field is empty.
func (x *Exchange) nativeTime(native object, name string) time.Time {
	text := native.text(name)
	if text == "" {
		return time.Time{}
	}
	t, err := time.Parse(wire.TimeLayout, text)
	if err != nil {
		x.reject(x.call.Failure(fmt.Errorf("aws: %s in the response of %s: %w", name, x.action, err)))
	}
	return t
}

func (x *Exchange) checkNative(err *strictjson.Error) {
	if err != nil {
		x.reject(x.call.Failure(fmt.Errorf("aws: the response of %s is %s", x.request.Claim.Action, err.Reason)))
	}
}
