package protocol

import "time"

const (
	// MaxDifferences bounds the rows that CheckPolicy answers, and the keys to be judged.
	MaxDifferences = 1000
)

// Limits that are not configured, and the most that one may be.
const (
	DefaultKeys            = 10_000
	DefaultAliases         = 20_000
	DefaultKeyVersions     = 50_000
	DefaultVersionInterval = 7 * 24 * time.Hour
	DefaultPlaintext       = 4096
	MaxPlaintext           = 6144
)

const (
	MaxAccessKeys       = 2
	MaxEndingAccessKeys = 200
	MaxAccessKeyDays    = 90
	MaxUserPolicies     = 10
	MaxPolicyBytes      = 6144
)

// ToLocalUser ends the description of a change that gives something to a user who was not imported.
const ToLocalUser = " TO A USER THAT WAS MADE HERE"
