package aws

import (
	"strconv"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto/strictjson"
)

const (
	// maxLimit is the highest Limit that AWS accepts. A response may have fewer entries than that.
	maxLimit = 1000
	// pageSize is the most entries that a response has. The actions return at most one more.
	pageSize = 100
)

const fieldResourceOwners = "ResourceOwners"

// takeLimit reads the maximum number of entries in the response.
func (x *Exchange) takeLimit() {
	x.limit = min(x.takeInteger("Limit", 1, maxLimit, pageSize), pageSize)
}

// takeOffset reads a marker that is the position of the next entry in the list.
func (x *Exchange) takeOffset() {
	offset, err := strconv.ParseUint(x.takeOr("Marker", strictjson.String, "0"), 10, 31)
	if err != nil {
		x.reject(errInvalidMarker())
	}
	x.offset = int(offset)
}

func errInvalidMarker() *wire.Error {
	return wire.Invalid("Marker", "it must be the NextMarker of an earlier response")
}

// nativeList returns the entries of a list in the action's response, which has the form {"outer":{"inner":[...]}}.
func (x *Exchange) nativeList(native object, outer, inner string) []object {
	var entries []object
	for _, entry := range x.nativeEntries(native, outer, inner) {
		entries = append(entries, x.parseNativeWith(x.parser().Object, wire.UnsafeString(entry.Value)))
	}
	return entries
}

// writeList writes up to the limit of entries, after skipping some, and returns those that it wrote.
func (x *Exchange) writeList(out *wire.Response, name string, entries []object, skip int, write func(object)) []object {
	entries = entries[min(skip, len(entries)):]
	entries = entries[:min(x.limit, len(entries))]
	out.Array(name)
	for _, entry := range entries {
		out.Item()
		write(entry)
		out.EndItem()
	}
	out.EndArray()
	return entries
}

// writeMarker writes the marker of the next response, which is empty at the end of the list.
func writeMarker(out *wire.Response, marker string) {
	out.Bool("Truncated", marker != "")
	if marker != "" {
		out.Text("NextMarker", marker)
	}
}

// nextOffset returns the marker for the entries after those that were written, or "" if there are none.
func (x *Exchange) nextOffset(written, total int) string {
	next := x.offset + written
	if written == 0 || next >= total {
		return ""
	}
	return strconv.Itoa(next)
}

// requestPage requests the action's page that contains the offset.
func (x *Exchange) requestPage() {
	x.set("PageNumber", strconv.Itoa(x.offset/pageSize+1))
	x.set("PageSize", strconv.Itoa(pageSize))
}

// writePage writes the entries of that page from the offset on, and the marker.
func (x *Exchange) writePage(out *wire.Response, name string, native object, outer, inner string, write func(object)) {
	written := x.writeList(out, name, x.nativeList(native, outer, inner), x.offset%pageSize, write)
	writeMarker(out, x.nextOffset(len(written), int(x.nativeNumber(native, "TotalCount"))))
}

// translateListKeys takes a position as the marker. Keys are listed in order of creation, and leave the list only days
// after their deletion was scheduled, so positions are stable.
func translateListKeys(x *Exchange) {
	for _, owner := range takeList[string](x, fieldResourceOwners) {
		x.nativeName(sharedNames("SELF"), fieldResourceOwners, owner)
	}
	x.takeLimit()
	x.takeOffset()
	x.requestPage()
}

func respondListKeys(x *Exchange, native object, out *wire.Response) {
	x.writePage(out, "Keys", native, "Keys", "Key", func(key object) {
		out.Text(fieldKeyID, key.text(fieldKeyID))
		out.Text("KeyArn", protocol.ToAWSARN(key.text("KeyArn")))
	})
}

// translateListAliases takes the last name of the previous response as the marker. It requests one more alias than the
// limit, which shows whether the list continues.
func translateListAliases(x *Exchange) {
	x.takeLimit()
	x.set("PageSize", strconv.Itoa(x.limit+1))
	marker, hasMarker := x.take("Marker", strictjson.String)
	if hasMarker && !actions.IsAliasName(marker) {
		x.reject(errInvalidMarker())
	}
	x.call.Conventions.AliasesAfter = marker
	var hasKey bool
	x.keyPrefix, hasKey = x.passOptionalKey(fieldKeyID, actions.ParamKeyID)
	if hasKey {
		x.runAs(protocol.KMSVersion, protocol.ActionListAliasesByKeyId)
	}
}

func respondListAliases(x *Exchange, native object, out *wire.Response) {
	aliases := x.nativeList(native, "Aliases", "Alias")
	written := x.writeList(out, "Aliases", aliases, 0, func(alias object) {
		out.Text("AliasName", alias.text("AliasName"))
		out.Text("AliasArn", protocol.ToAWSARN(alias.text("AliasArn")))
		out.Text("TargetKeyId", alias.text(fieldKeyID))
		out.Number("CreationDate", x.nativeNumber(alias, "CreationDate"))
		out.Number("LastUpdatedDate", x.nativeNumber(alias, "LastUpdatedDate"))
	})
	marker := ""
	if len(written) < len(aliases) {
		marker = written[len(written)-1].text("AliasName")
	}
	writeMarker(out, marker)
}

func translateListTags(x *Exchange) {
	translateKeyOnly(x)
	x.takeLimit()
	x.takeOffset()
}

func respondListTags(x *Exchange, native object, out *wire.Response) {
	tags := x.nativeList(native, "Tags", "Tag")
	written := x.writeList(out, "Tags", tags, x.offset, func(tag object) {
		out.Text("TagKey", tag.text("TagKey"))
		out.Text("TagValue", tag.text("TagValue"))
	})
	writeMarker(out, x.nextOffset(len(written), len(tags)))
}
