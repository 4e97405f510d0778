// Package durabletest lets tests observe which files are synced, and in which order, and lets them make a sync fail.
package durabletest
