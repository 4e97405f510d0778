package aws

import (
	"strconv"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto/strictjson"
)

const (
	// maxLimit is the highest Limit that AWS accepts. A response may have fewer entries than that.
	maxLimit = 1000
	// pageSize is the size of the pages that are requested from the actions, and so the most that a response has.
	pageSize = 100
)

// takeRange reads Limit and Marker. A marker is the position of the next entry in the list.
func (x *Exchange) takeRange() {
	limit, err := strconv.Atoi(x.takeOr("Limit", strictjson.Number, strconv.Itoa(pageSize)))
	if err != nil || limit < 1 || limit > maxLimit {
		x.reject(wire.Invalid("Limit", "it must be an integer from 1 to "+strconv.Itoa(maxLimit)))
	}
	offset, err := strconv.ParseUint(x.takeOr("Marker", strictjson.String, "0"), 10, 31)
	if err != nil {
		x.reject(wire.Invalid("Marker", "it must be the NextMarker of an earlier response"))
	}
	x.limit = limit
	x.offset = int(offset)
	x.skip = x.offset
}

// takePage is like takeRange for an action that lists in pages, and requests the page that contains the marker.
func (x *Exchange) takePage() {
	x.takeRange()
	x.skip = x.offset % pageSize
	x.set("PageNumber", strconv.Itoa(x.offset/pageSize+1))
	x.set("PageSize", strconv.Itoa(pageSize))
}

// writeList writes the requested range of a list in the action's response, and the marker of the next range. The
// action's lists have the form {"outer":{"inner":[...]}}.
func (x *Exchange) writeList(native object, out *wire.Response, outer, inner string, writeEntry func(entry object)) {
	list := x.parseNativeWith(x.parser().Object, native.text(outer))
	entries := x.parseNativeWith(x.parser().Array, list.text(inner))
	total, err := strconv.Atoi(native.text("TotalCount"))
	if err != nil { // the action does not list in pages
		total = len(entries)
	}
	entries = entries[min(x.skip, len(entries)):]
	entries = entries[:min(x.limit, len(entries))]
	out.Array(outer)
	for _, entry := range entries {
		out.Item()
		writeEntry(x.parseNativeWith(x.parser().Object, wire.UnsafeString(entry.Value)))
		out.EndItem()
	}
	out.EndArray()
	next := x.offset + len(entries)
	truncated := len(entries) > 0 && next < total
	out.Bool("Truncated", truncated)
	if truncated {
		out.Text("NextMarker", strconv.Itoa(next))
	}
}

func translateListKeys(x *Exchange) { x.takePage() }

func respondListKeys(x *Exchange, native object, out *wire.Response) {
	x.writeList(native, out, "Keys", "Key", func(key object) {
		out.Text(fieldKeyID, key.text(fieldKeyID))
		out.Text("KeyArn", x.local.text+actions.KeyPrefix+key.text(fieldKeyID))
	})
}

func translateListAliases(x *Exchange) {
	x.takePage()
	var hasKey bool
	x.keyPrefix, hasKey = x.passOptionalKey(fieldKeyID, actions.ParamKeyID)
	if hasKey {
		x.runAs(protocol.KMSVersion, protocol.ActionListAliasesByKeyId)
	}
}

func respondListAliases(x *Exchange, native object, out *wire.Response) {
	x.writeList(native, out, "Aliases", "Alias", func(alias object) {
		out.Text("AliasName", alias.text("AliasName"))
		out.Text("AliasArn", x.local.text+alias.text("AliasName"))
		out.Text("TargetKeyId", alias.text(fieldKeyID))
	})
}

func translateListTags(x *Exchange) {
	translateKeyOnly(x)
	x.takeRange()
}

func respondListTags(x *Exchange, native object, out *wire.Response) {
	x.writeList(native, out, "Tags", "Tag", func(tag object) {
		out.Text("TagKey", tag.text("TagKey"))
		out.Text("TagValue", tag.text("TagValue"))
	})
}
