package replicate

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// Outcome is the result of sending one key to one region.
type Outcome struct {
	Region string
	Report *storepb.KeyReport // the region's last report; nil if there was none
	Err    error              // why the delivery failed or stopped early

	key          *snapshot
	self         string // this region
	hasResponded bool   // the region has served a request of the same delivery
}

func (o *Outcome) hasKey() bool { return o.Report.GetState() != storepb.KeyState_KEY_STATE_UNSPECIFIED }

// isOutOfUse reports whether the region has the key, and does not serve it.
func (o *Outcome) isOutOfUse() bool { return o.hasKey() && o.Report.State != storepb.KeyState_ENABLED }

// hasRemovedSender reports whether the region is the key's primary region by its own account, and does not list this
// one.
func (o *Outcome) hasRemovedSender() bool {
	return o.hasKey() && o.Report.PrimaryRegion == o.Region && o.Report.SenderRemoved
}

// IsAhead reports whether the region has a change of the key that this one lacks, which rules out a promotion here.
func (o *Outcome) IsAhead() bool {
	r := o.key.Replication
	// A revision arrives before the material of its versions, and a primary region would never get the rest.
	receivesVersions := !replica.IsPrimary(r, o.self) && o.key.Origin != replica.OriginExternal
	hasMoreVersions := receivesVersions && int(o.Report.GetVersions()) > o.key.Versions
	return o.Report.GetRevision() > r.GetRevision() || o.Report.GetRevision() == r.GetRevision() && hasMoreVersions
}

// isThirdRegionOfHome reports whether this is the home of a paired key, and the other region is not its partner.
func (o *Outcome) isThirdRegionOfHome() bool {
	return o.key.partner != "" && o.key.partner != o.Region && replica.IsPrimary(o.key.Replication, o.self)
}

// wantsMaterial reports whether the region lacks versions that it may have and would store.
func (o *Outcome) wantsMaterial() bool {
	rejection := o.Report.GetRejection()
	wouldStore := rejection == storepb.Rejection_NOT_REJECTED ||
		rejection == storepb.Rejection_ALIAS_LIMIT && o.hasKey()
	isListed := slices.Contains(o.key.share.Regions, o.Region)
	return o.Err == nil && wouldStore && isListed && len(o.Report.GetMissingVersions()) > 0
}

// holdsAllVersions reports whether every node of the region holds every version of the share. That is the
// acknowledgement of a pending version.
func (o *Outcome) holdsAllVersions() bool { return o.Report.GetComplete() }

// knowsRevision reports whether the region's list of the key's regions is at least as new as the share's. A region that
// lacks the key has no list that could be outdated.
func (o *Outcome) knowsRevision() bool {
	return o.Report != nil && (!o.hasKey() || o.Report.Final && o.Report.Revision >= o.key.share.Revision)
}

// hasOrder reports whether the share's global change is in force on every node of the region.
func (o *Outcome) hasOrder() bool {
	return o.Report.GetFinal() && o.Report.OrderRevision == o.key.share.Order.GetRevision()
}

// acknowledgesDeletion reports whether the region has the share's global deletion, or has already deleted the key.
func (o *Outcome) acknowledgesDeletion() bool {
	return o.hasOrder() || o.Report.GetRejection() == storepb.Rejection_KEY_DELETED
}

// mayLackRevocation reports whether the key is revoked everywhere, but the region may still serve it.
func (o *Outcome) mayLackRevocation() bool {
	isBehind := o.hasKey() && o.Report.OrderRevision < o.key.share.Order.GetRevision()
	return o.key.isRevoked() && (o.Report == nil || isBehind)
}

// ResponseError is an error that a node of another region has responded with, and that is not a *RejectedError, such as
// for a full disk. The request may have been applied.
type ResponseError struct {
	Err     error
	Message string // that of the node
}

func (e *ResponseError) Error() string { return e.Err.Error() }

func (e *ResponseError) Unwrap() error { return e.Err }

func isErrorResponse(err error) bool { return isRejected(err) || errors.As(err, new(*ResponseError)) }

// localError is a fault of this node, such as a failed read, that has stopped a delivery. It says nothing about the
// other region.
type localError struct{ error }

func (e localError) Unwrap() error { return e.error }

// asLocal marks an error as a fault of this node, unless it is a rejection.
func asLocal(err error) error {
	if isRejected(err) {
		return err
	}
	return localError{err}
}

// Problem returns the key's problem in that region, as a kind and as one line with advice. Both are empty if the key
// has no problem there.
func (o *Outcome) Problem() (protocol.ReplicaProblem, string) {
	switch {
	case isRejected(o.Err):
		return protocol.ReplicaRefused, o.Err.Error()
	case errors.As(o.Err, new(localError)):
		return protocol.ReplicaLocalFault, fmt.Sprintf("a fault in %s keeps it from sending to %s: %s",
			o.self, o.Region, oneLine(o.Err))
	case o.Err != nil && o.hasResponded:
		reason := oneLine(o.Err)
		if response, ok := errors.AsType[*ResponseError](o.Err); ok {
			reason = response.Message
		}
		return protocol.ReplicaRefused, fmt.Sprintf("%s has not confirmed all changes of the key: %s", o.Region, reason)
	case o.Err != nil:
		return protocol.ReplicaUnreachable, fmt.Sprintf("cannot reach %s: %s", o.Region, oneLine(o.Err))
	}
	if kind, text := o.primaryProblem(); kind != "" {
		return kind, text
	}
	return o.copyProblem()
}

// primaryProblem returns a disagreement about the key's primary region, or about this region's membership.
func (o *Outcome) primaryProblem() (protocol.ReplicaProblem, string) {
	r := o.Report
	primary := o.self
	if replication := o.key.Replication; replication != nil {
		primary = replication.PrimaryRegion
	}
	isPeerPrimary := o.hasKey() && r.PrimaryRegion == o.Region
	rejoin := o.rejoinCommand()
	switch {
	case o.isThirdRegionOfHome() && o.hasKey() && r.PrimaryRegion != o.self && !r.SenderRemoved:
		return protocol.ReplicaOtherPrimary, fmt.Sprintf("%s does not follow the key's home region %s: run meridian key "+
			"replica add %s --to %[1]s --take-over", o.Region, o.self, o.key.ID)
	case o.hasRemovedSender():
		text := fmt.Sprintf("the key's primary region is %s, which has removed %s and sends it no new versions: "+
			"to add it again, run %s", o.Region, o.self, rejoin)
		if o.isOutOfUse() && o.key.State == store.Enabled {
			text = fmt.Sprintf("the key is %s in its primary region %s, which has removed %s, but still serves in %[3]s: "+
				"to revoke it, run %s", store.KeyState(r.State), o.Region, o.self, rejoin)
		}
		if primary == o.Region {
			return protocol.ReplicaRefused, text
		}
		return protocol.ReplicaOtherPrimary, text
	case isPeerPrimary && primary == "":
		return protocol.ReplicaOtherPrimary, fmt.Sprintf("%s is the key's primary region, but %s has not followed it "+
			"since it was restored: run %s", o.Region, o.self, rejoin)
	case primary == "" && r.Rejection != storepb.Rejection_KEY_DELETED:
		return protocol.ReplicaOtherPrimary, Explain(storepb.Rejection_NO_PRIMARY, o.self, "")
	case o.hasKey() && r.PrimaryRegion == "":
		return protocol.ReplicaOtherPrimary, Explain(storepb.Rejection_NO_PRIMARY, o.Region, "")
	case o.hasKey() && r.PrimaryRegion != primary && r.SenderRemoved && r.Revision > o.key.Replication.GetRevision():
		return protocol.ReplicaOtherPrimary, fmt.Sprintf("according to %s, the key's primary region is %s, which has "+
			"removed %s: to add it again, run %s", o.Region, r.PrimaryRegion, o.self, rejoin)
	case o.hasKey() && r.PrimaryRegion != primary:
		return protocol.ReplicaOtherPrimary, fmt.Sprintf("the key's primary region is %s according to %s, but %s "+
			"according to %s: run meridian key promote in the region that should be primary",
			r.PrimaryRegion, o.Region, primary, o.self)
	}
	return "", ""
}

// rejoinCommand returns the command that adds this region again, in the primary region that the report names.
func (o *Outcome) rejoinCommand() string {
	return fmt.Sprintf("meridian key replica add %s --to %s --take-over --region %s",
		o.key.ID, o.self, o.Report.PrimaryRegion)
}

// copyProblem returns the problem of the copy in a region that agrees on the key's primary region.
func (o *Outcome) copyProblem() (protocol.ReplicaProblem, string) {
	r := o.Report
	order := o.key.Replication.GetOrder()
	isDeleted := order.GetKind() == storepb.Order_DELETE
	// Otherwise the region may simply have received a later share.
	isCurrent := !replica.IsQuery(o.key.share) && r.GetRevision() <= o.key.share.Revision
	// A state that a global change has set, or that both regions have, is intended.
	hasSameOrder := r.GetOrderRevision() == order.GetRevision()
	hasOwnState := !isDeleted && hasSameOrder && store.KeyState(r.GetState()) != o.key.State
	switch {
	case r.Rejection == storepb.Rejection_KEY_DELETED && (isDeleted || o.key.State == store.PendingDeletion):
		return "", ""
	case r.Rejection == storepb.Rejection_KEY_DELETED:
		return protocol.ReplicaRefused, o.describeDeletion()
	case r.Rejection != storepb.Rejection_NOT_REJECTED:
		return protocol.ReplicaRefused, Explain(r.Rejection, o.Region, r.PrimaryRegion)
	case !o.hasKey():
		return protocol.ReplicaLacksKey, o.Region + " lacks the key"
	case len(r.MissingVersions) > 0:
		return protocol.ReplicaLacksVersion, fmt.Sprintf("%s lacks %d of the key's versions",
			o.Region, len(r.MissingVersions))
	case isCurrent && r.OrderRevision > order.GetRevision() && isDeleted && r.State != storepb.KeyState_PENDING_DELETION:
		return protocol.ReplicaRefused, fmt.Sprintf("a former primary region has cancelled the key's deletion in %s, so "+
			"the deletion waits: run meridian key undelete %s --everywhere, or delete it everywhere again", o.Region, o.key.ID)
	case isCurrent && r.OrderRevision > o.key.share.Order.GetRevision():
		return protocol.ReplicaRefused, o.Region + " obeys a later global change from a former primary " +
			"region: disable or enable the key everywhere again"
	case isCurrent && r.ExtraVersions > 0 && o.isThirdRegionOfHome():
		return protocol.ReplicaExtraVersion, fmt.Sprintf("%s has %d versions that the pair lacks: to get them, run in %s "+
			"meridian region takeover --lost %s, meridian key promote %s --lost %[4]s, and meridian region rejoin",
			o.Region, r.ExtraVersions, o.self, o.key.partner, o.key.ID)
	case isCurrent && r.ExtraVersions > 0:
		return protocol.ReplicaExtraVersion, fmt.Sprintf("%s has %d versions that the primary region lacks: "+
			"promote it once, so that it sends them", o.Region, r.ExtraVersions)
	case hasOwnState && (r.State == storepb.KeyState_PENDING_DELETION || r.State == storepb.KeyState_PENDING_IMPORT):
		state := store.KeyState(r.State).String()
		return protocol.ReplicaUnusable, protocol.ExplainRegionalState(o.key.ID.String(), o.Region, state)
	case len(r.AliasConflicts) > 0:
		return protocol.ReplicaAliasConflict, o.describeAliasConflicts()
	}
	return "", ""
}

// describeDeletion describes a key that the other region has deleted, but this one has not. The report does not
// show whether the operator wanted to delete the key everywhere or only in that region, so the advice covers both: delete
// this copy too, or remove that region from the key. It never suggests undoing the deletion.
func (o *Outcome) describeDeletion() string {
	what := "deleted"
	if o.Report.Final {
		what = "destroyed"
	}
	isPrimary := replica.IsPrimary(o.key.Replication, o.self)
	return fmt.Sprintf("the key was %s in %s, but not in %s: %s", what, o.Region, o.self,
		protocol.AdviseOnRemainingCopy(o.key.ID.String(), o.self, o.Region, isPrimary))
}

func (o *Outcome) describeAliasConflicts() string {
	return fmt.Sprintf("in %s, %s names another key: delete the alias in one of the regions",
		o.Region, strings.Join(o.Report.AliasConflicts, " and "))
}

// reason says why the region has not acknowledged something.
func (o *Outcome) reason() string {
	if kind, text := o.Problem(); kind != "" && kind != protocol.ReplicaUnusable {
		return text
	}
	return o.Region + " has seen a later change of the key"
}

// OrderResult says whether the key's last global change is in force in that region, with the reason if it is not.
func (o *Outcome) OrderResult() (protocol.OrderResult, string) {
	isDeletion := o.key.share.Order.GetKind() == storepb.Order_DELETE
	switch {
	case isDeletion && o.Report.GetRejection() == storepb.Rejection_KEY_DELETED:
	case o.hasOrder() && isDeletion && o.Report.State != storepb.KeyState_PENDING_DELETION:
		return protocol.OrderRefused, "the key is disabled in " + o.Region + ", but has deletion protection there"
	case o.hasOrder():
	case o.Err != nil && !isRejected(o.Err):
		return protocol.OrderUnknown, o.reason()
	default:
		return protocol.OrderRefused, o.reason()
	}
	return protocol.OrderDone, ""
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

// firstReason returns the reason of the first outcome that lacks an acknowledgement, or "" if all have it.
func firstReason(outcomes []Outcome, acknowledged func(*Outcome) bool) string {
	for i := range outcomes {
		if !acknowledged(&outcomes[i]) {
			return outcomes[i].reason()
		}
	}
	return ""
}
