// Package keyinfo fetches the facts about keys that both `meridian key` and the console show, beyond the metadata and
// usage that package cli provides to all commands.
package keyinfo
