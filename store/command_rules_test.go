package store

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/store/storepb"
)

// The state machine allows a command for which it has no rule. This file therefore lists every command with its rules
// for key states and pairs. To add a command, decide on both, and add its row.

// An outcome is a result's code, or the reason of a rejection.
type outcome = fmt.Stringer

// The outcomes that most rows have.
const (
	allowed    = storepb.Code_OK
	badState   = storepb.Code_KEY_STATE
	notDue     = storepb.Code_NOT_DUE
	otherHome  = storepb.Rejection_OTHER_HOME
	suspended  = storepb.Rejection_PAIR_SUSPENDED
	ruledKey   = 1 // the key that the commands name
	ruledAlias = "alias/ruled"
)

// byState has a command's outcomes for a key that is enabled, disabled, pending deletion and pending import.
type byState [4]outcome

var (
	inAnyState            = byState{allowed, allowed, allowed, allowed}
	unlessPendingDeletion = byState{allowed, allowed, badState, allowed}
	ifEnabledOrDisabled   = byState{allowed, allowed, badState, badState}
	ifEnabled             = byState{allowed, badState, badState, badState}
)

func always(o outcome) byState { return byState{o, o, o, o} }

// inPair has a command's outcomes for an enabled, paired key: outside the key's home, and in a home that the partner has
// declared lost.
type inPair struct{ outsideHome, inLostHome outcome }

var (
	onlyAtHome     = inPair{otherHome, suspended}
	inEitherRegion = inPair{allowed, allowed}
)

type keyCommandRules struct {
	body     any
	states   byState
	pair     inPair
	imported bool // the command needs a key with imported material
}

// keyCommands lists the commands that name a key or an alias.
func keyCommands() []keyCommandRules {
	key := idOf(ruledKey)
	keys := []int{ruledKey}
	const (
		exists     = storepb.Code_KEY_EXISTS
		notDeleted = storepb.Code_KEY_NOT_FOUND
		noToken    = storepb.Code_TOKEN_UNKNOWN
		isPaired   = storepb.Rejection_KEY_IS_PAIRED
	)
	reimport := importMaterial(ruledKey, 0)
	reimport.TokenHash = nil
	return []keyCommandRules{
		{body: createKey(ruledKey), states: always(exists), pair: inPair{exists, exists}},
		{body: &storepb.EnableKey{KeyId: key}, states: ifEnabledOrDisabled, pair: inEitherRegion},
		{body: &storepb.DisableKey{KeyId: key}, states: ifEnabledOrDisabled, pair: inEitherRegion},
		{body: scheduleDeletion(ruledKey, 7), states: unlessPendingDeletion, pair: onlyAtHome},
		{
			body:   &storepb.CancelKeyDeletion{KeyId: key},
			states: byState{badState, badState, allowed, badState}, pair: inPair{badState, badState},
		},
		{body: describeKey(ruledKey), states: unlessPendingDeletion, pair: onlyAtHome},
		{body: &storepb.SetDeletionProtection{KeyId: key, Enabled: true}, states: unlessPendingDeletion, pair: onlyAtHome},
		{body: &storepb.SetKeyPolicy{KeyId: key}, states: unlessPendingDeletion, pair: onlyAtHome},
		{body: tagCommand(keys, "a=b"), states: inAnyState, pair: onlyAtHome},
		{body: untagCommand(keys), states: inAnyState, pair: onlyAtHome},

		{body: &storepb.CreateAlias{Name: "alias/new", KeyId: key}, states: unlessPendingDeletion, pair: onlyAtHome},
		{body: &storepb.UpdateAlias{Name: ruledAlias, KeyId: key}, states: unlessPendingDeletion, pair: onlyAtHome},
		{body: &storepb.DeleteAlias{Name: ruledAlias}, states: inAnyState, pair: onlyAtHome},

		{body: rotateKey(ruledKey, ruledKey, 2), states: ifEnabled, pair: inPair{otherHome, allowed}},
		{body: &storepb.UpdateRotationPolicy{KeyId: key}, states: ifEnabled, pair: onlyAtHome},
		{
			body:   switchTo(ruledKey, ruledKey),
			states: byState{allowed, allowed, allowed, storepb.Code_PRIMARY_CHANGED}, pair: inEitherRegion,
		},

		{body: createToken(ruledKey, 2), states: inAnyState, pair: onlyAtHome, imported: true},
		{body: reimport, states: unlessPendingDeletion, pair: onlyAtHome, imported: true},
		{body: &storepb.DeleteKeyMaterial{KeyId: key}, states: inAnyState, pair: onlyAtHome, imported: true},
		{
			body:   &storepb.UseImportToken{KeyId: key, TokenHash: hashOf(2)},
			states: always(noToken), pair: inPair{noToken, noToken},
		},

		// The leader's jobs propose these in each region, for the keys that are due.
		{body: &storepb.ExpireKeyMaterial{KeyIds: [][]byte{key}}, states: always(notDue), pair: inPair{notDue, notDue}},
		{body: destroy(ruledKey), states: always(notDue), pair: inPair{notDue, notDue}},
		// These apply only to soft-deleted keys.
		{body: purge(ruledKey), states: inAnyState, pair: inEitherRegion},
		{body: &storepb.UndeleteKey{KeyId: key}, states: always(notDeleted), pair: inPair{notDeleted, notDeleted}},

		{body: &storepb.AddReplica{KeyId: key, Region: thirdRegion}, states: ifEnabledOrDisabled, pair: onlyAtHome},
		{body: &storepb.RemoveReplica{KeyId: key, Region: thirdRegion}, states: inAnyState, pair: onlyAtHome},
		{
			body:   &storepb.SetPrimaryRegion{KeyId: key, Region: thirdRegion},
			states: inAnyState, pair: inPair{isPaired, isPaired},
		},
		{body: globalChange(storepb.Order_DISABLE, 0), states: ifEnabledOrDisabled, pair: onlyAtHome},
		{body: &storepb.ConfirmDeletion{KeyId: key}, states: inAnyState, pair: inEitherRegion},
	}
}

// The rules for pairs of the commands that name no key. Key states do not affect these commands.
const (
	perRegion   = "changes only what each region keeps for itself"
	homeChecked = "its handler calls requireHome"
	merged      = "either region may make the change, and the partner merges it"
	fromPeer    = "applies another region's changes by the rules of packages replica and pair"
	pairState   = "depends on the state of the pair"
)

var otherCommands = map[protoreflect.Name]string{
	"InitRegion":        perRegion,
	"RegisterNode":      perRegion,
	"RevokeNode":        perRegion,
	"SetRoster":         perRegion,
	"RaiseFeatureLevel": perRegion,
	"UseNonce":          perRegion,
	"SetKeyring":        perRegion,
	"RewrapSecrets":     perRegion,
	"AddTransportKey":   perRegion,
	"TrustRegion":       perRegion,
	"LinkRegion":        perRegion,
	"SetUser":           homeChecked,
	"SetNamedPolicy":    homeChecked,
	"SetIssuer":         merged,
	"SetLockOuts":       merged,
	"SyncReplicas":      fromPeer,
	"SyncPair":          fromPeer,
	"UntrustRegion":     pairState,
	"ChangePair":        pairState,
	"ConvertPair":       pairState,
	"ChangeHandover":    pairState,
	"RecordPairContact": pairState,
	"RecordPartner":     pairState,
}

func commandName(body any) protoreflect.Name {
	return proto.MessageName(body.(proto.Message)).Name()
}

func TestEveryCommandHasRules(t *testing.T) {
	isKeyCommand := map[protoreflect.Name]bool{}
	for _, c := range keyCommands() {
		isKeyCommand[commandName(c.body)] = true
	}
	bodies := new(storepb.Command).ProtoReflect().Descriptor().Oneofs().ByName("body").Fields()
	for i := range bodies.Len() {
		body := bodies.Get(i).Message()
		namesKey := body.Fields().ByName("key_id") != nil || body.Fields().ByName("key_ids") != nil
		switch name := body.Name(); {
		case isKeyCommand[name]:
		case namesKey:
			t.Errorf("%s names a key, but has no row in keyCommands: decide which key states it allows, and whether "+
				"checkPairAllows must restrict it to the key's home", name)
		case otherCommands[name] == "":
			t.Errorf("%s has no row in otherCommands: decide what it may do in a pair", name)
		}
	}
	if listed := len(isKeyCommand) + len(otherCommands); listed > bodies.Len() {
		t.Errorf("%d commands are listed, but only %d exist", listed, bodies.Len())
	}
}

func TestCommandsFollowTheirRulesForKeyStates(t *testing.T) {
	for _, c := range keyCommands() {
		t.Run(string(commandName(c.body)), func(t *testing.T) {
			for i, state := range []KeyState{Enabled, Disabled, PendingDeletion, PendingImport} {
				r := linkedRegion(t)
				r.createRuledKey(state, c.imported)
				r.wantOutcome("a key that is "+state.String(), c.states[i], c.body)
			}
		})
	}
}

func TestCommandsFollowTheirRulesForPairs(t *testing.T) {
	for _, c := range keyCommands() {
		t.Run(string(commandName(c.body)), func(t *testing.T) {
			fromPartner := keyFromPartner(ruledKey, ruledKey)
			fromPartner.Replicas.Keys[0].Aliases = []*storepb.SharedAlias{{Name: ruledAlias, MovedMs: baseTimestamp}}
			r := linkedRegion(t)
			r.mustApplyAll(changePairTo(storepb.Pair_ACTIVE, 1), new(storepb.ConvertPair), fromPartner)
			r.wantOutcome("the partner's key", c.pair.outsideHome, c.body)

			r = linkedRegion(t)
			r.mustApplyAll(changePairTo(storepb.Pair_ACTIVE, 1), new(storepb.ConvertPair))
			r.createRuledKey(Enabled, c.imported)
			r.mustApply(changePairTo(storepb.Pair_LOST, 1))
			r.wantOutcome("a key of a lost region", c.pair.inLostHome, c.body)
		})
	}
}

// createRuledKey creates ruledKey with ruledAlias, and brings the key into a state.
func (r *testRegion) createRuledKey(state KeyState, imported bool) {
	r.t.Helper()
	switch {
	case state == PendingImport:
		r.mustApply(importKey(ruledKey))
	case imported:
		r.createImportedKey(ruledKey, 1)
	default:
		r.mustApply(createKey(ruledKey))
	}
	r.mustApply(&storepb.CreateAlias{Name: ruledAlias, KeyId: idOf(ruledKey)})
	switch state {
	case Disabled:
		r.mustApply(&storepb.DisableKey{KeyId: idOf(ruledKey)})
	case PendingDeletion:
		r.mustApply(scheduleDeletion(ruledKey, 7))
	}
}

func (r *testRegion) wantOutcome(subject string, want outcome, body any) {
	r.t.Helper()
	result := r.applyBody(body)
	var got outcome = result.Code
	if result.Code == storepb.Code_REJECTED {
		got = result.Rejection
	}
	if got != want {
		r.t.Errorf("for %s: got %v %s, want %v", subject, got, result.What, want)
	}
}
