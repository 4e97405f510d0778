// Package dev runs regions for development on this machine: `meridian dev`, which keeps them
// and announces them to every other verb, and `meridian demo`, a story that is played on
// them and checked.
//
// Servers are processes of this same program, which package devregion lays out, starts and
// stops. So nothing here knows what a server does inside, and only main imports this
// package.
package dev
