package aws

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/crypto/strictjson"
	"meridian/store"
)

// defaultPendingWindowDays is the default of AWS, and also its maximum. The action allows longer waiting periods.
const defaultPendingWindowDays = "30"

func translateKeyOrAlias(x *Exchange) { x.keyPrefix = x.passKey(fieldKeyID, actions.ParamKeyID) }

// translateKeyOnly passes the key of an operation that does not accept an alias, even if its action does.
func translateKeyOnly(x *Exchange) {
	if x.isAlias(fieldKeyID) {
		x.reject(wire.NewError(protocol.CodeUnsupportedAlias, x.name).WithCause(fieldKeyID, actions.ReasonIsAlias))
	}
	translateKeyOrAlias(x)
}

// respondKeyID writes the ARN of the key that the action used. The Encryption SDK cannot decrypt if this is a bare id.
func respondKeyID(x *Exchange, _ object, out *wire.Response) {
	out.Text(fieldKeyID, x.keyARN(x.keyPrefix, x.call.LastKey()))
}

func translateDescribeKey(x *Exchange) {
	translateKeyOrAlias(x)
	pair, err := x.call.ReadPair(x.request.HTTP.Context())
	if err != nil {
		x.reject(x.call.Failure(err))
	}
	x.pair = pair
}

func translateCreateKey(x *Exchange) {
	x.pass("Description", strictjson.String)
	x.passTags()
	x.passPolicy()
	oldSpec, hasOldSpec := x.take("CustomerMasterKeySpec", strictjson.String)
	spec, hasSpec := x.take("KeySpec", strictjson.String)
	needsUsage := cmp.Or(spec, oldSpec, symmetricDefault) != symmetricDefault
	switch {
	case hasSpec && hasOldSpec && spec != oldSpec:
		x.reject(wire.Invalid("CustomerMasterKeySpec", "it differs from KeySpec"))
	case hasSpec:
		x.set("KeySpec", x.nativeName(creatableSpecs, "KeySpec", spec))
	case hasOldSpec:
		x.setFrom("CustomerMasterKeySpec", "KeySpec", x.nativeName(creatableSpecs, "CustomerMasterKeySpec", oldSpec))
	}
	usage, found := x.take("KeyUsage", strictjson.String)
	if found {
		x.set("KeyUsage", x.nativeName(usages, "KeyUsage", usage))
	} else if needsUsage { // the usage can never be changed
		x.reject(wire.Missing("KeyUsage"))
	}
	switch origin := x.takeOr("Origin", strictjson.String, "AWS_KMS"); origin {
	case "AWS_KMS":
	case "AWS_CLOUDHSM", "EXTERNAL_KEY_STORE":
		x.reject(errUnsupported("Origin "+origin, reasonKeyStores).WithCause("Origin", reasonKeyStores))
	default:
		x.set("Origin", x.nativeName(origins, "Origin", origin))
	}
}

func respondKeyMetadata(x *Exchange, _ object, out *wire.Response) {
	k := x.call.LastKey()
	state := x.call.KeyState(k)
	out.Object("KeyMetadata")
	arn := x.keyARN(x.keyPrefix, k)
	account := strings.Split(arn, ":")[4] // arn:aws:kms:REGION:ACCOUNT:key/ID
	out.Text("AWSAccountId", account)
	out.Text(fieldKeyID, k.ID.String())
	out.Text("Arn", arn)
	out.Text("Description", k.Description)
	out.Text("KeyState", state.String())
	out.Bool("Enabled", state == store.Enabled)
	out.Text("KeyManager", "CUSTOMER")
	out.Text("Origin", origins.awsName(k.Origin))
	writeTime(out, "CreationDate", k.Created)
	writeTime(out, "DeletionDate", k.DeleteAt)
	x.writeMaterial(out, k)
	writeKeyType(k, out)
	x.writeReplicas(k, account, out)
	out.End()
}

// writeKeyType writes a key's spec and usage, and the algorithms with which this API can use the key.
func writeKeyType(k *store.Key, out *wire.Response) {
	algorithm := k.Algorithm()
	spec, _ := algorithm.AWSSpec()
	out.Text("KeySpec", spec)
	out.Text("CustomerMasterKeySpec", spec)
	out.Text("KeyUsage", usages.awsName(k.Usage))
	schemes := crypto.SchemeNames(k.Usage, k.Spec)
	if algorithm.Kind() == crypto.KindCipher {
		schemes = []string{symmetricDefault}
	}
	out.Array(algorithmsByUsage[k.Usage].field)
	for _, name := range algorithmsByUsage[k.Usage].names {
		if slices.Contains(schemes, name.native) {
			out.ItemText(name.aws)
		}
	}
	out.EndArray()
}

// isMultiRegion reports whether a key has been replicated explicitly. MultiRegion never changes in AWS, and Terraform
// replaces a key for which it does. So pairing, a takeover and unpairing must not change it.
func (x *Exchange) isMultiRegion(k *store.Key) bool {
	switch {
	case k.Replication == nil:
		return false
	case x.pair == nil: // a paired key is then new
		return !k.Pairing.IsPaired()
	}
	return slices.ContainsFunc(k.Replication.Regions, func(region string) bool {
		isPartner := k.Pairing.IsPaired() && region == x.pair.Partner
		return region != x.cfg.Region && !isPartner
	})
}

// writeReplicas writes whether a key has replicas, and where.
func (x *Exchange) writeReplicas(k *store.Key, account string, out *wire.Response) {
	isMultiRegion := x.isMultiRegion(k)
	out.Bool("MultiRegion", isMultiRegion)
	if !isMultiRegion {
		return
	}
	writeRegion := func(region string) {
		out.Text("Arn", protocol.AWSKeyARN(region, account, k.ID.String()))
		out.Text("Region", region)
	}
	primary := k.Replication.PrimaryRegion
	keyType := "REPLICA"
	if primary == x.cfg.Region {
		keyType = "PRIMARY"
	}
	out.Object("MultiRegionConfiguration")
	out.Text("MultiRegionKeyType", keyType)
	if primary != "" {
		out.Object("PrimaryKey")
		writeRegion(primary)
		out.End()
	}
	out.Array("ReplicaKeys")
	for _, region := range k.Replication.Regions {
		if region != primary {
			out.Item()
			writeRegion(region)
			out.EndItem()
		}
	}
	out.EndArray()
	out.End()
}

// writeTime writes a time as seconds since 1970, unless it is zero.
func writeTime(out *wire.Response, field string, t time.Time) {
	if !t.IsZero() {
		out.Number(field, t.Unix())
	}
}

func translateDeletion(x *Exchange) {
	translateKeyOnly(x)
	x.set("PendingWindowInDays", x.takeOr("PendingWindowInDays", strictjson.Number, defaultPendingWindowDays))
}

func respondDeletion(x *Exchange, native object, out *wire.Response) {
	k := x.call.LastKey()
	respondKeyID(x, native, out)
	out.Text("KeyState", k.State.String())
	writeTime(out, "DeletionDate", k.DeleteAt)
	out.Number("PendingWindowInDays", x.call.IntParam("PendingWindowInDays"))
}

func translateDescription(x *Exchange) {
	translateKeyOnly(x)
	x.pass("Description", strictjson.String)
}
