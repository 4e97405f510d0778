package aws

import (
	"strconv"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto"
	"meridian/crypto/strictjson"
	"meridian/store"
	"meridian/store/storepb"
)

// The maximum and the default are those of AWS. Its minimum is 90 days, but clients of Meridian rely on shorter periods.
const (
	minRotationDays     = 7
	maxRotationDays     = 2560
	defaultRotationDays = 365
)

const fieldRotationPeriod = "RotationPeriodInDays"

func translateEnableRotation(x *Exchange) {
	const param = "RotationInterval"
	translateKeyOnly(x)
	days := x.takeInteger(fieldRotationPeriod, minRotationDays, maxRotationDays, defaultRotationDays)
	x.set("EnableAutomaticRotation", "true")
	x.setFrom(fieldRotationPeriod, param, strconv.Itoa(days)+"d")
	x.call.Conventions.CheckedParams = []string{param}
}

func translateDisableRotation(x *Exchange) {
	translateKeyOnly(x)
	x.set("EnableAutomaticRotation", "false")
}

// respondRotationStatus reports rotation as off while a key is pending deletion, as AWS does.
func respondRotationStatus(x *Exchange, native object, out *wire.Response) {
	const day = 24 * time.Hour
	k := x.call.LastKey()
	isEnabled := k.RotationInterval > 0 && k.State != store.PendingDeletion
	respondKeyID(x, native, out)
	out.Bool("KeyRotationEnabled", isEnabled)
	if isEnabled {
		out.Number(fieldRotationPeriod, int64(k.RotationInterval.Round(day)/day))
		writeTime(out, "NextRotationDate", k.NextRotation)
	}
}

var (
	materialFilters = sharedNames("ROTATIONS_ONLY", "ALL_KEY_MATERIAL")
	rotationTypes   = nameTable{
		{"AUTOMATIC", storepb.RotationType_ROTATION_AUTOMATIC.String()},
		{"ON_DEMAND", storepb.RotationType_ROTATION_ON_DEMAND.String()},
	}
)

// translateListRotations takes a position among all versions of the key as the marker. The first version is not a
// rotation.
func translateListRotations(x *Exchange) {
	const field = "IncludeKeyMaterial"
	translateKeyOnly(x)
	x.takeLimit()
	x.takeOffset()
	if x.nativeName(materialFilters, field, x.takeOr(field, strictjson.String, "ROTATIONS_ONLY")) == "ROTATIONS_ONLY" {
		x.offset = max(x.offset, 1)
	}
	x.requestPage()
	x.call.Conventions.ListsRotations = true
}

func respondListRotations(x *Exchange, native object, out *wire.Response) {
	k := x.call.LastKey()
	isFirst := x.offset == 0
	x.writePage(out, "Rotations", native, "KeyVersions", "KeyVersion", func(version object) {
		id, _ := crypto.ParseVersionID(version.text(actions.ParamKeyVersionID)) // the action wrote it
		state := "NON_CURRENT"
		if id == k.PrimaryVersion {
			state = "CURRENT"
		}
		out.Text(fieldKeyID, k.ID.String())
		x.writeMaterialID(out, fieldMaterialID, k, id)
		out.Text("KeyMaterialState", state)
		if k.Origin == actions.OriginExternal {
			out.Text("ImportState", importState(x.call.KeyState(k)))
			writeExpiration(out, k)
		}
		if !isFirst {
			out.Number("RotationDate", x.nativeNumber(version, "CreationDate"))
		}
		if rotationType := rotationTypes.awsName(version.text("RotationType")); rotationType != "" {
			out.Text("RotationType", rotationType)
		}
		isFirst = false
	})
}

func importState(state store.KeyState) string {
	if state == store.PendingImport {
		return "PENDING_IMPORT"
	}
	return "IMPORTED"
}
