// Package pairing drives two regions through pairing, a takeover and a rejoin, for `meridian region` and `meridian dev`.
//
// [Inspect] checks two regions and returns them as [Regions], whose methods review, start and await a change. The
// regions do the work themselves, and keep no state of the caller, so every procedure can be repeated after an
// interruption. The caller supplies the step that trusts and links the regions.
package pairing
