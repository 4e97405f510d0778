// Package durabletest lets tests observe which files are synced, and in which order.
package durabletest
